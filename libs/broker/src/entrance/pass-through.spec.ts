import { Duplex } from "node:stream";
import { VirtualTime } from "@quorate/base";
import { passThrough } from "./pass-through";

/** One end of a connection. `got` is what the entrance has written to it. */
function end() {
  const seen = { got: "", isReading: true };
  const socket = new Duplex({
    read: () => undefined,
    write: (bytes: Buffer, _encoding, done) => {
      seen.got += bytes.toString();
      if (seen.isReading) done();
    },
  });
  const send = async (text: string): Promise<void> => {
    socket.push(text);
    await new Promise(setImmediate);
  };
  return Object.assign(seen, { socket, send });
}

function connection() {
  const [time, client, broker] = [new VirtualTime(), end(), end()];
  passThrough({ client: client.socket, broker: broker.socket, clock: time, metBug: () => undefined });
  /** Pings every two seconds, and returns the seconds until a pong is missing. */
  const answeredSeconds = async (): Promise<number> => {
    for (let seconds = 0; ; seconds += 2) {
      broker.got = "";
      await broker.send("PING\r\n");
      if (broker.got !== "PONG\r\n") return seconds;
      time.advance(2000);
    }
  };
  return { client, broker, answeredSeconds };
}

describe("the connection of a client with a secret", () => {
  it("passes all bytes on, and takes no payload for a ping", async () => {
    const { client, broker } = connection();
    const [sent, received] = [
      "hpub a b 2 8\r\n\r\nPING\r\n\r\nSUB a 1\r\n",
      "MSG a 1 8\r\n\r\nPING\r\n\r\n+OK\r\n",
    ];
    for (const byte of sent) await client.send(byte);
    for (const byte of received) await broker.send(byte);
    expect([broker.got, client.got]).toEqual([sent, received]);
  });

  it("puts no pong into a message", async () => {
    const { client, broker } = connection();
    await client.send("PUB a 4\r\nab");
    await broker.send("PING\r\n");
    await client.send("cd\r\n");
    expect([broker.got, client.got]).toEqual(["PUB a 4\r\nabcd\r\n", "PING\r\n"]);
  });

  it("lasts a minute without a word from the client", async () => {
    expect(await connection().answeredSeconds()).toBe(60);
  });

  it("lasts ten minutes while messages wait for the client", async () => {
    const { client, answeredSeconds } = connection();
    client.isReading = false;
    expect(await answeredSeconds()).toBe(600);
  });
});
