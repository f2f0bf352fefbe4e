import * as fc from "fast-check";
import { type ChannelCodec, ChannelReceiver, ChannelSender, openThreadChannel } from "./thread-channel";

type Message = Uint8Array | string;

/** Bytes are records, and texts are cloned. */
const CODEC: ChannelCodec<Message> = {
  write: (message, record) => typeof message !== "string" && (record.bytes(message), true),
  read: (record) => record.bytes(),
  pack: (value) => ({ value, transfer: [] }),
  unpack: (value) => value,
};

function connect() {
  const { sending, receiving } = openThreadChannel();
  const turns: (readonly Message[])[] = [];
  let arrived = () => {};
  const receiver = new ChannelReceiver(receiving, CODEC, (messages) => {
    turns.push(messages);
    arrived();
  });
  const posted = jest.spyOn(sending.port, "postMessage");
  const turn = () => new Promise<void>((resolve) => (arrived = resolve));
  return { sender: new ChannelSender(sending, CODEC), receiver, turns, turn, posted };
}

const shown = (message: Message) =>
  typeof message === "string" ? message : Buffer.from(message).toString("hex");

describe("a lane", () => {
  it("keeps the order of records, large records and cloned messages, also when it is full", async () => {
    const size = fc.oneof(fc.nat(20), fc.constantFrom(20_000, 65_512, 65_520, 65_521, 70_000));
    const step = fc.record({
      sizes: fc.array(fc.option(size), { minLength: 1, maxLength: 6 }),
      waits: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 8 }), async (steps) => {
        const { sender, receiver, turns, turn } = connect();
        const sent: Message[] = [];
        for (const { sizes, waits } of steps) {
          const messages = sizes.map((bytes, at) =>
            bytes === null ? `text ${sent.length + at}` : new Uint8Array(bytes).fill(sent.length + at),
          );
          sent.push(...messages);
          sender.send(messages);
          if (waits) await turn();
        }
        receiver.close();
        expect(turns.flat().map(shown)).toEqual(sent.map(shown));
      }),
      { numRuns: 60 },
    );
  });

  it("uses its memory again, so that a receiver who keeps up never needs the port", async () => {
    const { sender, receiver, turns, turn, posted } = connect();
    for (let round = 0; round < 10; round += 1) {
      sender.send([new Uint8Array(20_000), new Uint8Array(20_000)]);
      await turn();
    }
    receiver.close();
    expect(turns.map(({ length }) => length)).toEqual(Array(10).fill(2));
    expect(posted).not.toHaveBeenCalled();
  });

  it("delivers what has arrived when it is closed, and nothing later", () => {
    const { sender, receiver, turns } = connect();
    sender.send(["last"]);
    receiver.close();
    sender.send(["late"]);
    receiver.close();
    expect(turns).toEqual([["last"]]);
  });
});
