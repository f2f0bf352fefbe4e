import { connect } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import { broken } from "../hostile/hostile-requests";

/** All that a client sends on one connection. Each part is a line, a request or a frame. */
export type Session = readonly Uint8Array[];

/** A server may stop reading, if its responses are not read or a large request must wait. */
const SENDING_MS_MAX = 1500;

export const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");

export function times<T>(prng: Prng, max: number, draw: () => T): T[] {
  return Array.from({ length: randomInteger(prng, 1, max) }, draw);
}

/** Returns `usual` in most cases, so that a session gets far enough to meet its one oddity. */
export function mostly<T>(prng: Prng, usual: T, odd: readonly T[], chance = 0.15): T {
  return randomChance(prng, chance) ? randomPick(prng, odd) : usual;
}

/**
 * Sends a session with a few mutations, in pieces of any size.
 *
 * @param served Resolves when the server has served another client. By then it has probably read the session,
 *   however slow the machine is.
 * @returns The beginning of the server's responses.
 */
export async function play(
  port: number,
  session: Session,
  prng: Prng,
  served: () => Promise<void>,
): Promise<string> {
  const bytes = Buffer.concat(session.map((part) => broken(part, prng, 0.3 / session.length)));
  const pieceBytes = Math.max(mostly(prng, Infinity, [1, 7, 1000]), Math.ceil(bytes.length / 200));
  const reads = randomChance(prng, 0.9);
  const ending = mostly(prng, "close", ["reset", "half-close"]);
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  socket.on("error", () => undefined);
  const late = setTimeout(() => socket.destroy(), SENDING_MS_MAX);
  let responses = "";
  if (reads)
    socket.on("data", (chunk: Buffer) => (responses += chunk.toString("latin1", 0, 4096 - responses.length)));
  for (let at = 0; at < bytes.length && !socket.destroyed; at += pieceBytes) {
    await new Promise((written) => socket.write(bytes.subarray(at, at + pieceBytes), written));
    await turn();
  }
  clearTimeout(late);
  if (ending === "reset" && !socket.destroyed) socket.resetAndDestroy();
  else if (ending === "half-close") socket.end();
  // A login and a request need a round each.
  await served()
    .then(served)
    .finally(() => socket.destroy());
  return responses;
}
