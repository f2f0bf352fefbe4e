import { VirtualTime } from "@quorate/base";
import { decodeFragment, encodeFragment, Fragmenter, type FragmentPart } from "./fragment";
import { Reassembler, type PartialRequest } from "./reassembler";
import type { InboundMessage } from "../transport";

function start(options = { timeoutMs: 1000, messageBytesMax: 10_000, bytesMax: 10_000 }) {
  const time = new VirtualTime();
  const reassembler = new Reassembler(options, { clock: time });
  const add = ({ fragment, payload }: FragmentPart, scope = "s0"): InboundMessage | undefined =>
    reassembler.add(scope, fragment, { subject: "x", payload, reply: undefined, headers: undefined });
  return { time, reassembler, add };
}

const bytes = (length: number): Uint8Array => new Uint8Array(length).map((_, at) => at * 7);

describe("fragments", () => {
  const fragmenter = new Fragmenter({ idPrefix: "me", fragmentBytes: 100 });

  it("exist only for payloads above the limit", () => {
    expect([100, 101].map((length) => fragmenter.mustSplit(bytes(length)))).toEqual([false, true]);
    expect(fragmenter.split(bytes(250), false).map(({ payload }) => payload.length)).toEqual([100, 100, 50]);
  });

  it("are described by a header, and invalid headers are refused", () => {
    const { fragment } = fragmenter.split(bytes(250), true)[0]!;
    expect(decodeFragment(encodeFragment(fragment))).toEqual(fragment);
    for (const text of [
      "",
      "id 0 1 10 ff",
      "id 3 3 10 ff",
      "id 0 3 2 ff",
      "id 0 3 10 xyz",
      "id -1 3 10 ff",
    ]) {
      expect(decodeFragment(text)).toBeUndefined();
    }
  });

  it.each([101, 200, 250, 1000])(
    "become the same %i bytes in any order, even with repeated parts",
    (length) => {
      const { add, reassembler } = start();
      const payload = bytes(length);
      const parts = fragmenter.split(payload, false).reverse();
      const last = parts.pop()!;
      for (const part of parts) for (const copy of [part, part]) expect(add(copy)).toBeUndefined();
      expect([...add(last)!.payload]).toEqual([...payload]);
      expect(reassembler.bytes).toBe(0);
    },
  );

  it("are joined separately for each receiver", () => {
    const { add } = start();
    const [first, second] = fragmenter.split(bytes(150), false);
    expect([add(first!, "s0"), add(first!, "s1"), add(second!, "s0")?.payload.length]).toEqual([
      undefined,
      undefined,
      150,
    ]);
    expect(add(second!, "s1")?.payload.length).toBe(150);
  });

  it("are dropped if the joined message has a wrong checksum", () => {
    const { add, reassembler } = start();
    const [first, second] = fragmenter.split(bytes(150), false);
    add(first!);
    expect(add({ ...second!, payload: new Uint8Array(50) })).toBeUndefined();
    expect([reassembler.dropped, reassembler.bytes]).toEqual([1, 0]);
  });

  it("are kept as long as more parts arrive", () => {
    const { time, add } = start();
    const parts = fragmenter.split(bytes(450), false);
    const whole = parts.map((part) => {
      time.advance(900);
      return add(part);
    });
    expect(whole.at(-1)?.payload.length).toBe(450);
  });

  it("are dropped after the timeout", () => {
    const { time, add, reassembler } = start();
    const [first, second] = fragmenter.split(bytes(150), false);
    add(first!);
    time.advance(900);
    expect(reassembler.bytes).toBe(150);
    time.advance(200);
    expect([reassembler.dropped, reassembler.bytes]).toEqual([1, 0]);
    expect(add(second!)).toBeUndefined();
  });

  it("replace the oldest incomplete message if there is no room, and are refused if they could never fit", () => {
    const { add, reassembler } = start({ timeoutMs: 1000, messageBytesMax: 1000, bytesMax: 1000 });
    const [old, young, huge] = [600, 500, 1001].map((length) => fragmenter.split(bytes(length), false));
    add(old![0]!);
    add(young![0]!);
    expect([reassembler.dropped, reassembler.bytes]).toEqual([1, 500]);
    add(huge![0]!);
    expect([reassembler.dropped, reassembler.bytes]).toEqual([2, 500]);
    expect(
      young!
        .slice(1)
        .map((part) => add(part))
        .at(-1)?.payload.length,
    ).toBe(500);
  });

  it("of a sender that floods don't replace the older ones of another", () => {
    const { add } = start({ timeoutMs: 1000, messageBytesMax: 1000, bytesMax: 1000 });
    const flooder = new Fragmenter({ idPrefix: "flood-1", fragmentBytes: 100 });
    const [first, second] = fragmenter.split(bytes(150), false);
    add(first!);
    for (let count = 0; count < 50; count += 1) add(flooder.split(bytes(120), false)[0]!);
    expect(add(second!)?.payload.length).toBe(150);
  });

  it("of a request count in its room until it is complete, late or refused", () => {
    const time = new VirtualTime();
    const [held, refused] = [new Set<PartialRequest>(), [] as string[]];
    const room = { hold: held.add.bind(held), release: held.delete.bind(held) };
    const reassembler = new Reassembler(
      { timeoutMs: 1000, messageBytesMax: 1000, bytesMax: 1000 },
      { clock: time, refuse: (reply) => refused.push(reply) },
    );
    const add = ({ fragment, payload }: FragmentPart, reply?: string) =>
      reassembler.add("s0", fragment, { subject: "x", payload, reply, headers: undefined }, room);
    const [, complete] = ["unlucky", "complete", "late"].map((reply) => {
      const parts = fragmenter.split(bytes(150), true);
      add(parts[0]!, reply);
      return parts;
    });
    expect(held.size).toBe(3);
    [...held][0]!.giveUp();
    expect(add(complete![1]!)?.reply).toBe("complete");
    expect(held.size).toBe(1);
    time.advance(1100);
    expect([held.size, reassembler.bytes, refused]).toEqual([0, 0, ["unlucky"]]);
  });
});
