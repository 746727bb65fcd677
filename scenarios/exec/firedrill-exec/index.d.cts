// Version 2 of firedrill's exec protocol (docs/exec-client.md). Extend Client, and call serve.

/** The call did not take effect, and never will. After any other error, the outcome of a write is unknown. */
export class Failed extends Error {}

/** Where a user is, if the drill has regions. */
export interface Place {
  region?: string;
  /** The entries to try, in order. A server is a node or a URL. */
  entries?: { name: string; servers: string[] }[];
}

/** A message to send. If the system keeps the order only within a connection, give each publisher its own. */
export interface Message extends Place {
  /** The room, or the recipient. */
  key: number;
  value: string;
  publisher: number;
  /** The sender, if the drill has users. */
  user?: number;
}

/** One subscriber or device. Its methods report what happens. */
export interface Subscription extends Place {
  /** The room, or the recipient. */
  key: number;
  /** Unique in the drill. */
  subscriber: number;
  user?: number;
  /** From 0 for each user. */
  device?: number;
  /** The cursor of its last message, or null. */
  cursor: any;
  /** The node that a load balancer would choose. */
  node: string | null;
  /** Resolves when firedrill gives the subscription up. Close the connection then, and return. */
  cancelled: Promise<void>;
  /** The server has confirmed the subscription. */
  subscribed(node?: string | null): void;
  /** A message has arrived. */
  message(value: string, cursor?: unknown): void;
  /** The server says that messages are missing. */
  gap(reason: string): void;
  /** The connection or an attempt has ended, and the library will try again by itself. */
  disconnected(reason: string): void;
  /** The library begins an attempt. */
  connecting(): void;
}

/** A call of a data model, such as `{f: "read", key: 1}`. */
export interface Call extends Place {
  f: string;
  [argument: string]: any;
}

/** Define `call`, or for the model `messages`, `sendMessage` and `listen`. Methods run concurrently, and must never
 * block. `signal` aborts when the request times out. */
export class Client {
  constructor(hello: any);
  /** The current address of each node and port. */
  endpoints: Record<string, Record<string, string>>;
  keys: number;
  users?: number;
  /** The ID of the run. */
  run: string;
  /** The nodes that store data. Default: all. */
  members?: string[];
  /** The current address of a node. A number chooses one of the nodes that have this port, in turn. */
  address(node?: string | number | null, port?: string): { host: string; port: number };
  /** Creates the connections. Runs in each process, also in one that replaces a failed one during a fault. */
  start?(): Promise<void>;
  /** Creates the initial state. Runs before the load, and again if it throws. */
  prepare?(): Promise<void>;
  cleanup?(): Promise<void>;
  call?(call: Call, signal: AbortSignal): Promise<unknown>;
  /** Returns when the server has acknowledged the message. */
  sendMessage?(message: Message, signal: AbortSignal): Promise<void>;
  /** Lasts as long as the connection, or as long as the library reconnects by itself. */
  listen?(subscription: Subscription): Promise<void>;
  /** The texts of the stored messages, the oldest first. */
  readHistory?(key: number, user?: number): Promise<string[]>;
  leader?(): Promise<string | null>;
  replica?(node: string, call: Call): Promise<unknown>;
  standing?(node: string): Promise<unknown>;
}

/** Answers firedrill's requests until it closes the input. `console.log` then writes to firedrill's log. */
export function serve(clientClass: new (hello: any) => Client): Promise<void>;
