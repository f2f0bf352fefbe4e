import { setImmediate as turn } from "node:timers/promises";
import { EMPTY_BYTES, seededPrng, textOf, utf8, VirtualTime } from "@quorate/base";
import { SILENT_LOGGER } from "@quorate/service";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { NotConnectedError, type RequestResult, type Transport } from "@quorate/transport";
import { RenewedTransport } from "./renewed-transport";

const RECONNECT_MS = 3000;
const BACK_OFF = { firstMs: 500, maxMs: 10_000 };

/** A broker that can refuse new connections, and the transport under test. */
class TestBed {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly other = this.network.connect("other");
  readonly connects: number[] = [];
  readonly first = this.network.connect("agent-0");
  isRefusing = false;
  readonly transport: RenewedTransport;

  constructor() {
    const options = { reconnectMs: RECONNECT_MS, backOff: BACK_OFF };
    const connect = (): Promise<Transport> => {
      this.connects.push(this.time.now());
      if (this.isRefusing) return Promise.reject(new Error("Authorization Violation"));
      return Promise.resolve(this.network.connect(`agent-${this.connects.length}`));
    };
    const dependencies = { clock: this.time, logger: SILENT_LOGGER, connect };
    this.transport = new RenewedTransport(options, dependencies, this.first);
  }

  async pass(ms: number): Promise<void> {
    for (const end = this.time.now() + ms; this.time.now() < end;) {
      this.time.advance(Math.min(100, end - this.time.now()));
      await turn();
    }
  }
}

describe("RenewedTransport", () => {
  it("replaces a connection that doesn't come back, with all subscriptions and services", async () => {
    const bed = new TestBed();
    const received: string[] = [];
    const statuses: string[] = [];
    const { transport, other } = bed;
    transport.onStatus((status) => statuses.push(status));
    const subscription = transport.subscribe("topic", ({ payload }) => received.push(textOf(payload)));
    const inbox = transport.openInbox(({ payload }) => received.push(textOf(payload)));
    transport.subscribe("never", () => received.push("never")).unsubscribe();
    const handler = ({ reply }: { readonly reply: string | undefined }): void =>
      void transport.publish(reply!, utf8("here"));
    const endpoints = [{ name: "ask", subject: "ask", handler }];
    const service = await transport.serve({
      ...{ name: "s", version: "1.0.0", description: "", queue: "s" },
      endpoints,
    });
    bed.network.disconnect("agent-0");
    await bed.pass(RECONNECT_MS + 200);
    other.publish("topic", utf8("again"));
    other.publish("never", EMPTY_BYTES);
    other.publish(inbox.subject, utf8("for this one"));
    const answers: RequestResult["kind"][] = [];
    other.request("ask", EMPTY_BYTES, { timeoutMs: 100 }, ({ kind }) => answers.push(kind));
    await bed.pass(500);
    expect([received, answers, statuses]).toEqual([
      ["again", "for this one"],
      ["answer"],
      ["disconnected", "connected"],
    ]);
    subscription.unsubscribe();
    inbox.unsubscribe();
    await service.stop();
    other.publish("topic", utf8("too late"));
    other.publish(inbox.subject, utf8("too late"));
    other.request("ask", EMPTY_BYTES, { timeoutMs: 100 }, ({ kind }) => answers.push(kind));
    await bed.pass(500);
    expect([received.slice(2), answers]).toEqual([[], ["answer", "no-responders"]]);
  });

  it("replaces a closed connection, with subscriptions that were made in between", async () => {
    const bed = new TestBed();
    await bed.first[Symbol.asyncDispose]();
    const received: string[] = [];
    bed.transport.subscribe("topic", ({ payload }) => received.push(textOf(payload)));
    await bed.pass(RECONNECT_MS + 200);
    bed.other.publish("topic", utf8("again"));
    await bed.pass(200);
    expect(received).toEqual(["again"]);
  });

  it("keeps a connection that reconnects by itself", async () => {
    const bed = new TestBed();
    bed.network.disconnect("agent-0");
    await bed.pass(RECONNECT_MS - 200);
    bed.network.reconnect("agent-0");
    await bed.pass(60_000);
    expect([bed.connects, bed.transport.status]).toEqual([[], "connected"]);
  });

  it("pauses longer after each refusal, and connects once the credentials are accepted", async () => {
    const bed = new TestBed();
    const { transport } = bed;
    bed.isRefusing = true;
    bed.network.disconnect("agent-0");
    await bed.pass(60_000);
    expect(bed.connects.length).toBeLessThan(12);
    expect([transport.status, transport.publish("x", EMPTY_BYTES)]).toEqual(["disconnected", false]);
    await expect(transport.flush()).rejects.toThrow(NotConnectedError);
    const result = await new Promise<RequestResult>((resolve) =>
      transport.request("x", EMPTY_BYTES, { timeoutMs: 1 }, resolve),
    );
    expect(result.kind).toBe("not-sent");
    bed.isRefusing = false;
    await bed.pass(BACK_OFF.maxMs + 200);
    expect(transport.status).toBe("connected");
    await transport[Symbol.asyncDispose]();
    expect(() => transport.subscribe("x", () => undefined)).toThrow("the transport is closed");
  });

  it("stops trying when it is closed", async () => {
    const bed = new TestBed();
    bed.isRefusing = true;
    bed.network.disconnect("agent-0");
    await bed.pass(10_000);
    await bed.transport[Symbol.asyncDispose]();
    const before = bed.connects.length;
    await bed.pass(60_000);
    expect(bed.connects).toHaveLength(before);
  });
});
