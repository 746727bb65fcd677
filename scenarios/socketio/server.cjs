// A chat server with Socket.IO.
//
//     server.cjs HOST:PORT recovery|plain
//
// With `recovery`, it keeps the session and the missed messages of a disconnected client for two minutes.
const { createServer } = require("node:http");
const { Server } = require("socket.io");

const [host, port] = process.argv[2].split(":");
const http = createServer();
const io = new Server(http, process.argv[3] === "recovery" ? { connectionStateRecovery: {} } : {});

io.on("connection", (socket) => {
  socket.on("join", (/** @type {string} */ room, /** @type {() => void} */ confirm) => {
    socket.join(`room ${room}`);
    confirm();
  });
  socket.on("say", (/** @type {string} */ room, /** @type {string} */ text, /** @type {() => void} */ confirm) => {
    io.to(`room ${room}`).emit("message", text);
    confirm();
  });
});
http.listen(Number(port), host);
