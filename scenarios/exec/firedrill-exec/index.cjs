// Version 2 of firedrill's exec protocol (docs/exec-client.md). index.d.cts documents the exports.
"use strict";

const fs = require("node:fs");
const { createInterface } = require("node:readline");

/** @typedef {import("./index.cjs").Client} AnyClient */
/** @typedef {(fields: object) => void} Send */

const READS = ["read", "total", "elements", "read-log", "balances"];

/**
 * Reserves the standard output for the protocol. What else is written to it goes to firedrill's log.
 * @returns {(line: string) => unknown}
 */
function takeOutput() {
  const write = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);
  // Loggers such as pino write to descriptor 1. Node.js has no dup2, but a new file gets the lowest free number.
  const reopen = (/** @type {number} */ number) => fs.openSync(`/proc/self/fd/${number}`, "a");
  try {
    fs.closeSync(reopen(2));
    const output = reopen(1);
    fs.closeSync(1);
    reopen(2);
    return (line) => fs.writeFileSync(output, line);
  } catch {
    return write; // a socket cannot be opened again
  }
}

// A client may log before it calls `serve`. Of the programs that firedrill starts, clients read from a pipe.
const earlyOutput = process.env.FIREDRILL_RUN && fs.fstatSync(0).isFIFO() ? takeOutput() : undefined;

/** Converts what database drivers return. @param {string} _name @param {unknown} value */
function toJson(_name, value) {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  return value instanceof Set ? [...value] : value;
}

class Failed extends Error {
  name = "Failed";
}

class Client {
  /** @param {any} hello */
  constructor(hello) {
    /** @type {Record<string, Record<string, string>>} */
    this.endpoints = hello.endpoints;
    this.keys = hello.keys;
    this.users = hello.users;
    this.run = process.env.FIREDRILL_RUN;
  }

  /** @param {string | number | null} [node] */
  address(node, port = "client") {
    if (typeof node !== "string") {
      const nodes = Object.keys(this.endpoints).filter((name) => port in this.endpoints[name]);
      node = nodes.sort()[(node ?? 0) % nodes.length] ?? "any node";
    }
    const found = /^\[?(.*?)\]?:(\d+)$/.exec(this.endpoints[node]?.[port] ?? "");
    if (!found) throw new Failed(`no address for the port ${port} of ${node}`);
    return { host: found[1], port: Number(found[2]) };
  }
}

/**
 * Rejects if the work takes longer than this.
 * @template T
 * @param {number} milliseconds
 * @param {(signal: AbortSignal) => Promise<T>} work
 * @returns {Promise<T>}
 */
function within(milliseconds, work) {
  const controller = new AbortController();
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(Object.assign(new Error(), { name: "TimeoutError" }));
      controller.abort();
    }, milliseconds);
    (async () => work(controller.signal))().then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** @param {AnyClient} client @param {any} fields @param {Promise<void>} cancelled @param {Send} send */
async function subscribe(client, fields, cancelled, send) {
  if (!client.listen) throw new Error("the client has no method `listen`");
  await client.listen({
    ...fields,
    cancelled,
    subscribed: (node) => send({ event: "subscribed", node }),
    message: (value, cursor) => send({ event: "message", value, cursor }),
    gap: (reason) => send({ event: "gap", reason }),
    disconnected: (reason) => send({ event: "disconnected", reason }),
    connecting: () => send({ event: "connecting" }),
  });
  return { fail: "the subscription ended" };
}

/** @param {AnyClient} client @param {any} request @param {AbortSignal} signal @returns {Promise<object>} */
async function answer(client, request, signal) {
  const place = request.entries && { region: request.region, entries: request.entries };
  if ("replica" in request) {
    return client.replica ? { ok: await client.replica(request.replica, request.call) } : { unsupported: true };
  } else if (request.call) {
    if (!client.call) throw new Failed("the client has no method `call`");
    return { ok: await client.call({ ...request.call, ...place }, signal) };
  } else if (request.publish) {
    if (!client.sendMessage) throw new Failed("the client has no method `sendMessage`");
    await client.sendMessage({ ...request.publish, ...place, publisher: request.process }, signal);
  } else if (request.history && client.readHistory) {
    return { texts: await client.readHistory(request.history.key, request.history.user) };
  } else if (request.leader && client.leader) {
    return { leader: (await client.leader()) ?? null };
  } else if (request.standings && client.standing) {
    const standing = async (/** @type {string} */ node) => [
      node,
      await within(2000, async () => client.standing?.(node)).catch((error) => ({ unknown: String(error) })),
    ];
    return { standings: Object.fromEntries(await Promise.all(Object.keys(client.endpoints).map(standing))) };
  } else if (request.prepare) {
    await client.prepare?.();
    const abilities = { cleanup: Boolean(client.cleanup), history: Boolean(client.readHistory) };
    return { ok: "done", version: 2, members: client.members ?? null, ...abilities };
  } else if (request.cleanup) {
    await client.cleanup?.();
  } else if (!request.ping && !("cancel" in request)) {
    return { unsupported: true };
  }
  return { ok: "done" };
}

/** @param {new (hello: any) => AnyClient} clientClass */
async function serve(clientClass) {
  const write = earlyOutput ?? takeOutput();
  /** @type {Map<number, () => void>} */
  const cancellations = new Map();
  const logged = new Set();

  /** @param {AnyClient} client @param {any} request */
  async function respond(client, request) {
    let isAnswered = false; // a library may call back after its subscription has ended
    /** @type {Send} */
    const send = (fields) => void (isAnswered || write(JSON.stringify({ id: request.id, ...fields }, toJson) + "\n"));
    const left = request.deadline_ms === undefined ? 29_000 : request.deadline_ms - Date.now();
    try {
      if (left <= 0 && "process" in request) throw new Failed("the call timed out before the client could start it");
      if (request.subscribe) {
        /** @type {Promise<void>} */
        const cancelled = new Promise((resolve) => cancellations.set(request.id, resolve));
        send(await subscribe(client, request.subscribe, cancelled, send));
      } else {
        send(await within(left, (signal) => answer(client, request, signal)));
      }
    } catch (error) {
      const isMistake = error instanceof TypeError || error instanceof ReferenceError;
      // fetch reports a lost connection as a TypeError with a cause.
      if (isMistake && !error.cause && !logged.has(error.message)) {
        logged.add(error.message);
        console.error(error);
      }
      const isWrite = request.publish || (request.call && !READS.includes(request.call.f));
      const causes = error instanceof Error ? [error, error.cause] : [JSON.stringify(error) ?? "error"];
      const reason = causes.filter(Boolean).join(": ");
      send({ [isWrite && !(error instanceof Failed) ? "unknown" : "fail"]: reason.slice(0, 300) });
    }
    isAnswered = true;
    cancellations.delete(request.id);
  }

  /** @type {AnyClient | undefined} */
  let client;
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    if (!client) {
      client = new clientClass(request.hello);
      await client.start?.();
      continue;
    }
    client.endpoints = request.endpoints ?? client.endpoints;
    cancellations.get(request.cancel)?.();
    void respond(client, request);
  }
  process.exit(0); // a library's sockets must not keep the process alive
}

module.exports = { Client, Failed, serve };
