// Asks firedrill to start and stop faults. It uses a plain socket, because many suites mock `http` and `fetch`.
const net = require("node:net");

// A test may change the environment.
const address = new URL(process.env.FIREDRILL_URL ?? "http://unset");
const token = process.env.FIREDRILL_TOKEN;
let isStarted = false;

/**
 * @param {"start" | "stop"} action
 * @param {string} body
 * @returns {Promise<void>}
 */
async function request(action, body) {
  const socket = net.connect(Number(address.port), address.hostname);
  const head = [
    `POST /faults/${action} HTTP/1.0`,
    `Authorization: Bearer ${token}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
  ];
  socket.write(`${head.join("\r\n")}\r\n\r\n${body}`);
  let answer = "";
  for await (const text of socket.setEncoding("utf8")) answer += text;
  if (answer.split(" ")[1] !== "204") {
    throw new Error(`firedrill did not ${action} faults: ${answer.split("\r\n\r\n")[1]}`);
  }
}

/**
 * Lets faults run for the test with this name. Without firedrill, it does nothing.
 * @param {string} test
 * @returns {Promise<void>}
 */
async function start(test) {
  if (!token) return;
  await request("start", test);
  isStarted = true;
}

/**
 * Waits until the faults are healed and the system is ready, if this process has started them.
 * @returns {Promise<void>}
 */
async function stop() {
  if (!isStarted) return;
  isStarted = false;
  await request("stop", "");
}

module.exports = { isAvailable: Boolean(token), start, stop };
