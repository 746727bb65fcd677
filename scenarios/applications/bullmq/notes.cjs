// Lists of notes. The API queues each note, and a worker of BullMQ stores it.
//
//     notes.cjs api REDIS-HOST:PORT HOST:PORT
//     notes.cjs worker REDIS-HOST:PORT
//
// DEFECT=early-ack: the worker completes a job before it has stored the note.
const { setTimeout } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const express = require("express");
const { Redis } = require("ioredis");

const [role, redisAddress, address] = process.argv.slice(2);
const connection = new Redis(`redis://${redisAddress}`, { maxRetriesPerRequest: null });

/** @param {{list: string, text: string}} note */
async function store({ list, text }) {
  await setTimeout(500); // the application's work
  await connection.sadd(list, text);
}

if (role === "worker") {
  const handle = async (/** @type {import("bullmq").Job} */ job) => {
    const work = store(job.data);
    if (process.env.DEFECT !== "early-ack") await work;
  };
  new Worker("notes", handle, { connection, concurrency: 100, lockDuration: 30_000 });
} else {
  const queue = new Queue("notes", { connection });
  const app = express().use(express.json());
  app.post("/lists/:list", async (request, response) => {
    await queue.add("store", { list: request.params.list, text: request.body.text });
    response.sendStatus(202);
  });
  app.get("/lists/:list", async (request, response) => {
    response.json(await connection.smembers(request.params.list));
  });
  const [host, port] = address.split(":");
  app.listen(Number(port), host);
}
