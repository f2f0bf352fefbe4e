import { VirtualTime, seededPrng } from "@quorate/base";
import { MemoryNetwork } from "../testing/memory-network";
import { TAKES_PARTS, takesParts } from "./headers";

const ID = "Z7UB2V5ZSRN2CMWHD1NJ0X";

describe("takesParts", () => {
  it("knows the requests of this library, also without the header", () => {
    const time = new VirtualTime();
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const responses: boolean[] = [];
    network.connect("service").subscribe("kv.range", (request) => void responses.push(takesParts(request)));
    const client = network.connect("client");
    for (let sent = 0; sent < 100; sent += 1) {
      client.request("kv.range", new Uint8Array(1), { timeoutMs: 1000 }, () => undefined);
    }
    time.advance(10);
    expect(responses).toEqual(Array(100).fill(true));
    expect(takesParts({ reply: `quorate.dev.inbox.app.${ID}.r.2gosa7pa2gv`, headers: undefined })).toBe(true);
  });

  it("knows the reply subject of a service", () => {
    expect(takesParts({ reply: `quorate.dev.inbox.U.service-${ID}.r.0`, headers: undefined })).toBe(true);
  });

  it("believes the header", () => {
    expect(takesParts({ reply: "mine.7", headers: TAKES_PARTS })).toBe(true);
    expect(takesParts({ reply: "mine.7", headers: { "quorate-takes-parts": "true" } })).toBe(true);
    expect(takesParts({ reply: "mine.7", headers: { "Quorate-Takes-Parts": "false" } })).toBe(false);
  });

  it.each([
    ["nats.js, one inbox for all requests", `_INBOX.${ID}.${ID}`],
    ["nats.js, an inbox for each request", `_INBOX.${ID}`],
    ["nats.py", "_INBOX.gHRvy6xBWlXBbKXkRAXqIJ.gHRvy6xBWlXBbKXkRAXqOX"],
    ["nats.py, old style", "_INBOX.gHRvy6xBWlXBbKXkRAXqIJ"],
    ["nats.go and the nats tool", "_INBOX.gHRvy6xBWlXBbKXkRAXqIJ.r5Kz0aQ1"],
    ["nats.go, old style", "_INBOX.gHRvy6xBWlXBbKXkRAXqIJ"],
    ["a user whose name is r, one inbox for all requests", `quorate.dev.inbox.r.${ID}.r5kz0aq1`],
    ["a user whose name is r, an inbox for each request", `quorate.dev.inbox.r.${ID}`],
    ["a subject chosen by hand", "answers.r.1"],
    ["an account that imports the service", "_R_.lKnFvW.r.gHRvy6"],
  ])("takes the reply subject of a plain client for none: %s", (_, reply) => {
    expect(takesParts({ reply, headers: undefined })).toBe(false);
    expect(takesParts({ reply, headers: { "Content-Type": "application/json" } })).toBe(false);
  });
});
