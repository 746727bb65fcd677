// Lists of notes, with Express and ioredis.
//
//     server.cjs HOST:PORT REDIS-HOST:PORT,...
//
// DEFECT=stays: it keeps its connection to a primary that has become a replica, as ioredis does by default.
const express = require("express");
const { Redis } = require("ioredis");

const [host, port] = process.argv[2].split(":");
const servers = process.argv[3].split(",").map((address) => new Redis(`redis://${address}`));
let primary = servers[0];

/**
 * Looks for the new primary if the old one has refused a write.
 * @param {Error} error
 * @returns {Promise<never>}
 */
async function followPrimary(error) {
  if (error.message.startsWith("READONLY") && process.env.DEFECT !== "stays") {
    const roles = await Promise.all(servers.map((server) => server.role()));
    primary = servers[roles.findIndex(([role]) => role === "master")] ?? primary;
  }
  throw error;
}

const app = express().use(express.json());
app.post("/lists/:list", async (request, response) => {
  await primary.rpush(request.params.list, request.body.text).catch(followPrimary);
  response.sendStatus(201);
});
app.get("/lists/:list", async (request, response) => {
  response.json(await primary.lrange(request.params.list, 0, -1));
});
app.listen(Number(port), host);
