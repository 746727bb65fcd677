// A chat server to drill until yours takes its place: server.cjs HOST PORT FOLDER. It has one line for each command.
//
// SEND KEY TEXT      stores a message, and answers OK
// LISTEN KEY NUMBER  answers OK, and then sends the messages after that number, as NUMBER TEXT
"use strict";

const fs = require("node:fs");
const net = require("node:net");
const { createInterface } = require("node:readline");

const [host, port, folder] = process.argv.slice(2);
/** @type {Map<net.Socket, string>} */
const listeners = new Map();

const server = net.createServer((socket) => {
  socket.on("close", () => listeners.delete(socket));
  const lines = createInterface({ input: socket }).on("error", () => socket.destroy());
  lines.on("line", (line) => {
    const [command, key, argument] = line.split(" ");
    const file = `${folder}/${Number(key)}.log`;
    const stored = fs.existsSync(file) ? fs.readFileSync(file, "utf8").split(/(?<=\n)/) : [];
    if (command === "SEND") {
      const entry = `${stored.length + 1} ${argument}\n`;
      fs.appendFileSync(file, entry);
      listeners.forEach((other, listener) => other === key && listener.write(entry));
      socket.write("OK\n");
    } else {
      socket.write(["OK\n", ...stored.slice(Number(argument))].join(""));
      listeners.set(socket, key);
    }
  });
  socket.on("error", () => socket.destroy());
});
server.listen(Number(port), host);
