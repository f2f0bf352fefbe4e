import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import { SlowLink } from "../../testing/slow-link";
import { MessageTooLargeError } from "../errors";
import { MemoryNetwork } from "../../testing/memory-network";
import type { NetworkFaults } from "../../testing/network-faults";
import type { RequestResult } from "../transport";
import { fetchDeferredResponse } from "./deferred-response";

const MESSAGE_BYTES_MAX = 10_000;

function build(faults: Partial<NetworkFaults> = {}) {
  const time = new VirtualTime();
  const network = new MemoryNetwork(
    { fragmentBytes: 1000, messageBytesMax: MESSAGE_BYTES_MAX, faults },
    { clock: time, scheduler: time, prng: seededPrng(4) },
  );
  const [server, client] = [network.connect("server"), network.connect("client")];
  /** Returns the response to a request and the time when it arrived. */
  const ask = (responseBytes: number, timeoutMs = 1000): RequestResult | undefined => {
    const payload = new Uint8Array(responseBytes).map((_, at) => at * 7);
    const subscription = server.subscribe("x", ({ reply }) => {
      expect(server.publish(reply!, payload, { headers: { Kind: "large" } })).toBe(true);
    });
    let result: RequestResult | undefined;
    client.request("x", utf8("?"), { timeoutMs }, (got) => {
      result = got.kind === "answer" ? { ...got, payload: Uint8Array.from(got.payload) } : got;
    });
    time.advance(60_000);
    subscription.unsubscribe();
    return result;
  };
  return { time, network, server, client, ask };
}

describe("a response above the maximum message size", () => {
  it.each([MESSAGE_BYTES_MAX - 1, MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX + 1, 10 * MESSAGE_BYTES_MAX])(
    "arrives whole, like one of %i bytes",
    (length) => {
      const result = build().ask(length);
      expect(result).toMatchObject({ kind: "answer", headers: { Kind: "large" } });
      const payload = result?.kind === "answer" ? result.payload : [];
      expect(Buffer.from(payload).equals(new Uint8Array(length).map((_, at) => at * 7))).toBe(true);
    },
  );

  it("may take longer than the timeout, once its size has arrived in time", () => {
    const { ask } = build({ delayMs: { min: 200, max: 300 } });
    expect(ask(10 * MESSAGE_BYTES_MAX, 1000)).toMatchObject({ kind: "answer" });
  });

  it("arrives even if single parts are lost", () => {
    expect(build({ lossChance: 0.03 }).ask(10 * MESSAGE_BYTES_MAX)).toMatchObject({ kind: "answer" });
  });

  it.each([2000, 7000])("passes a link that needs %i ms for each part", (partMs) => {
    const { time, server, client } = build();
    const link = new SlowLink(partMs, time);
    server.subscribe("held", ({ reply }) => link.send(() => server.publish(reply!, new Uint8Array(100))));
    const settled = jest.fn();
    fetchDeferredResponse({ subject: "held", bytes: 3000 }, client.request.bind(client), time, settled);
    time.advance(32 * partMs);
    expect(settled.mock.calls).toEqual([[new Uint8Array(3000)]]);
  });

  it("times out if its sender is gone", () => {
    const { time, server, client } = build();
    server.subscribe("x", ({ reply }) => {
      server.publish(reply!, new Uint8Array(MESSAGE_BYTES_MAX + 1));
      void server[Symbol.asyncDispose]();
    });
    const results: RequestResult[] = [];
    client.request("x", utf8("?"), { timeoutMs: 1000 }, (result) => results.push(result));
    time.advance(60_000);
    expect(results).toEqual([{ kind: "no-answer", why: "timeout" }]);
  });
});

describe("any other message above the maximum message size", () => {
  it("is refused at once", () => {
    const { server, client } = build();
    const payload = new Uint8Array(MESSAGE_BYTES_MAX + 1);
    expect(server.publish("somewhere", payload)).toBe(false);
    expect(() => client.request("x", payload, { timeoutMs: 1000 }, () => undefined)).toThrow(
      MessageTooLargeError,
    );
  });
});
