// A firedrill client for the model `messages`. Replace its sockets with the library that your apps use.
"use strict";

const { once } = require("node:events");
const net = require("node:net");
const { createInterface } = require("node:readline");
const { Client, Failed, serve } = require("../firedrill-exec");

class Chat extends Client {
  /**
   * Returns when the server has acknowledged the message. Throw Failed only if it can never arrive.
   * @param {import("../firedrill-exec").Message} message
   * @param {AbortSignal} signal
   */
  async sendMessage(message, signal) {
    const socket = net.connect({ ...this.address(message.publisher), signal });
    await once(socket, "connect").catch((error) => Promise.reject(new Failed(error.message)));
    socket.write(`SEND ${message.key} ${message.value}\n`);
    for await (const answer of socket) {
      if (String(answer).startsWith("OK")) return;
    }
    throw new Error("no acknowledgement");
  }

  /**
   * Returns when the connection ends, and firedrill calls it again. If your library reconnects by itself, wait for
   * subscription.cancelled, and report its states with subscription.disconnected, connecting and subscribed.
   * @param {import("../firedrill-exec").Subscription} subscription
   */
  async listen(subscription) {
    const socket = net.connect(this.address(subscription.node));
    subscription.cancelled.then(() => socket.end());
    socket.write(`LISTEN ${subscription.key} ${subscription.cursor ?? 0}\n`);
    for await (const line of createInterface({ input: socket })) {
      const [number, text] = line.split(" ");
      if (line === "OK") subscription.subscribed(subscription.node);
      else subscription.message(text, Number(number));
    }
  }
}

serve(Chat);
