import { utf8 } from "@quorate/base";
import type { ApplicationConnectionDependencies } from "./application-connection";
import { LINE_END, NatsPipe } from "./nats-pipe";
import { PING, PONG, StandInPongs } from "./stand-in-pongs";

/** The broker refuses much shorter lines itself, and tells the client why. */
const LINE_BYTES_MAX = 64 * 1024;
const WITH_PAYLOAD = /^H?(?:PUB|MSG)[ \t].*[ \t](\d{1,9})[ \t\r]*\n$/is;

/** Connects a client with a secret to the broker, which alone judges what it sends. The entrance only adds {@link StandInPongs}. */
export function passThrough({
  client,
  broker,
  clock,
  metBug,
}: Pick<ApplicationConnectionDependencies, "client" | "broker" | "clock" | "metBug">): void {
  const pongs = new StandInPongs(client, clock);
  const toBroker: NatsPipe = new NatsPipe(client, broker, {
    lineBytesMax: LINE_BYTES_MAX,
    line: (text) => passLine(toBroker, text),
    payload: (bytes) => toBroker.pass(bytes),
    metBug,
  });
  const toClient: NatsPipe = new NatsPipe(broker, client, {
    lineBytesMax: Infinity,
    line: (text) => {
      // No pong fits into a message of the client. But the broker hears that message arrive, and sends no pings meanwhile.
      if (text === PING && pongs.isClientAlive()) toBroker.insert([utf8(PONG)], Infinity);
      return passLine(toClient, text);
    },
    payload: (bytes) => toClient.pass(bytes),
    metBug,
  });
}

/** @returns How many bytes follow before the next line. */
function passLine(pipe: NatsPipe, line: string): number {
  pipe.pass(line);
  const bytes = WITH_PAYLOAD.exec(line)?.[1];
  return bytes === undefined ? 0 : Number(bytes) + LINE_END.length;
}
