// The sentinels are asked for the primary whenever a connection is opened.
import { Redis } from "ioredis";
import { addressMap, commandMs, login, side, tls } from "../common.mjs";
import { options } from "./options.mjs";

const primary = new Redis({
  ...options,
  name: side.service,
  sentinels: side.sentinels.map(([host, port]) => ({ host, port })),
  sentinelUsername: login.username,
  sentinelPassword: login.password,
  sentinelTLS: tls,
  enableTLSForSentinelMode: Boolean(tls),
  sentinelCommandTimeout: commandMs,
  sentinelRetryStrategy: () => 200, // milliseconds until the sentinels are asked again when none knew a primary
  reconnectOnError: (error) => error.message.startsWith("READONLY"), // a primary that was replaced: the sentinels are asked anew
  natMap: addressMap,
  // Leave failoverDetector off: in ioredis 6.0.0, a message that arrives while a connection is being opened closes the client for
  // good ("Connection is closed.").
});
primary.on("error", () => {}); // each call tells its own error

export const client = async () => primary;
export const close = async () => primary.disconnect();
