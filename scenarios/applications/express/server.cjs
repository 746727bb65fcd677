// Lists of notes, with Express and node-postgres.
//
//     server.cjs HOST:PORT DATABASE-HOST:PORT
//
// DEFECT=no-pool-handler: the process ends when the database closes an idle connection.
// DEFECT=repeated-writes: it repeats an insert after an error, although that may have been committed.
// DEFECT=abrupt-stop: SIGTERM ends the process before it has answered its requests.
const { setTimeout } = require("node:timers/promises");
const express = require("express");
const { Pool } = require("pg");

const [host, port] = process.argv[2].split(":");
const pool = new Pool({ connectionString: `postgresql://postgres@${process.argv[3]}`, idleTimeoutMillis: 0 });
// Fills the pool for peaks of load, so that some connections are always idle.
pool.once("connect", () => Promise.allSettled(Array.from({ length: 9 }, () => pool.query("select 1"))));
if (process.env.DEFECT !== "no-pool-handler") {
  pool.on("error", (error) => console.error(`idle connection: ${error.message}`));
}

const app = express().use(express.json());
app.post("/lists/:list", async (request, response) => {
  await setTimeout(200); // the application's work
  const insert = () => pool.query("insert into notes values ($1, $2)", [request.params.list, request.body.text]);
  await (process.env.DEFECT === "repeated-writes" ? insert().catch(insert) : insert());
  response.sendStatus(201);
});
app.get("/lists/:list", async (request, response) => {
  const { rows } = await pool.query("select text from notes where list = $1", [request.params.list]);
  response.json(rows);
});

const server = app.listen(Number(port), host);
if (process.env.DEFECT !== "abrupt-stop") {
  process.on("SIGTERM", () => server.close(() => pool.end()));
}
