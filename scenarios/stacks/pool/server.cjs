// An API that stores notes in PostgreSQL, through a pool of connections.
const express = require("express");
const { Pool } = require("pg");

const pool = new Pool({
  connectionString: process.env.DATABASE_URL,
  connectionTimeoutMillis: 2000,
  statement_timeout: 2000,
  // The client's own limit, for a database that no longer answers.
  query_timeout: 3000,
});
if (process.env.DEFECT !== "no-pool-handler") {
  pool.on("error", (error) => console.error(`idle connection: ${error.message}`));
}

/**
 * Answers 503 if the handler fails. Express 4 does not catch rejected promises.
 * @param {(request: express.Request, response: express.Response) => Promise<unknown>} handler
 * @returns {express.RequestHandler}
 */
function catchErrors(handler) {
  return (request, response) =>
    handler(request, response).catch((error) => {
      console.error(`${request.method} ${request.path}: ${error.message}`);
      response.sendStatus(503);
    });
}

const app = express().use(express.json());
app.post("/rooms/:room/notes", catchErrors(async (request, response) => {
  if (typeof request.body.text !== "string") {
    return response.sendStatus(400);
  }
  await pool.query("insert into notes (room, text) values ($1, $2)", [request.params.room, request.body.text]);
  return response.sendStatus(201);
}));
app.get("/rooms/:room/notes", catchErrors(async (request, response) => {
  const { rows } = await pool.query("select text from notes where room = $1 order by id", [request.params.room]);
  return response.json({ notes: rows });
}));
app.get("/health", (_request, response) => response.send("ok"));

const server = app.listen(8000);
process.on("SIGTERM", () => {
  server.close(() => pool.end());
  // Node.js 18 keeps a client's connection open after its last response, which would delay the exit.
  setInterval(() => server.closeIdleConnections(), 50).unref();
});
