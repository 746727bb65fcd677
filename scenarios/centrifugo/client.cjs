// A client for Centrifugo with its official library, which reconnects and recovers by itself.
"use strict";

const { Centrifuge } = require("centrifuge");
const { WebSocket } = require("ws");
const { Client, Failed, serve } = require("../exec/firedrill-exec");

class Centrifugo extends Client {
  turn = 0;

  /**
   * Publishes as an application's back end does, through the HTTP API of the nodes in turn. It skips a dead one.
   * @param {import("../exec/firedrill-exec").Message} message
   * @param {AbortSignal} signal
   */
  async sendMessage({ key, value }, signal) {
    const body = JSON.stringify({ channel: `room${key}`, data: { text: value } });
    const post = (/** @type {number} */ turn) => {
      const { host, port } = this.address(turn);
      return fetch(`http://${host}:${port}/api/publish`, { method: "POST", body, signal });
    };
    const turn = this.turn++;
    const response = await post(turn).catch((error) =>
      error.cause?.code === "ECONNREFUSED" ? post(turn + 1) : Promise.reject(error),
    );
    const { error } = /** @type {{error?: {message: string}}} */ (await response.json());
    if (error) throw new Failed(error.message);
  }

  /** @param {import("../exec/firedrill-exec").Subscription} subscription */
  async listen(subscription) {
    // It stands for a load balancer: the first attempt goes to the node that firedrill names, and each further one to
    // the next node.
    const nodes = Object.keys(this.endpoints).filter((name) => this.endpoints[name].client);
    let turn = nodes.indexOf(subscription.node ?? nodes[0]) - 1;
    const next = () => this.endpoints[nodes[++turn % nodes.length]].client;
    class Balanced extends WebSocket {
      constructor() {
        subscription.connecting();
        super(`ws://${next()}/connection/websocket`);
      }
    }
    const client = new Centrifuge("ws://balancer", { websocket: Balanced, minReconnectDelay: 1000 });
    const room = client.newSubscription(`room${subscription.key}`, { since: subscription.cursor });
    let epoch = "";
    room.on("subscribed", ({ wasRecovering, recovered, streamPosition }) => {
      epoch = streamPosition?.epoch ?? "";
      subscription.subscribed(nodes[turn % nodes.length]);
      if (wasRecovering && !recovered) subscription.gap("not recovered");
    });
    room.on("publication", ({ data, offset }) => subscription.message(data.text, offset ? { offset, epoch } : null));
    room.on("subscribing", ({ code, reason }) => code !== 0 && subscription.disconnected(reason));
    room.subscribe();
    client.connect();
    await subscription.cancelled;
    client.disconnect();
  }
}

serve(Centrifugo);
