// Lists of notes in one of several datacenters. It uses its own Redis, and writes to the far one if that is a replica.
//
//     regional.cjs HOST:PORT OWN-REDIS-HOST:PORT FAR-REDIS-HOST:PORT
const express = require("express");
const { Redis } = require("ioredis");

const [host, port] = process.argv[2].split(":");
const [own, far] = process.argv.slice(3).map((address) => new Redis(`redis://${address}`, { commandTimeout: 500 }));

const app = express().use(express.json());
app.post("/lists/:list", async (request, response) => {
  const [role] = await own.role();
  await (role === "master" ? own : far).rpush(request.params.list, request.body.text);
  response.sendStatus(201);
});
app.get("/lists/:list", async (request, response) => {
  response.json(await own.lrange(request.params.list, 0, -1));
});
app.listen(Number(port), host);
