import { EMPTY_BYTES, maxOf, minOf, randomInteger, seededPrng, VirtualTime } from "@quorate/base";
import { MemoryNetwork } from "../../testing/memory-network";

function build() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(4) });
  const [server, client] = [network.connect("server"), network.connect("client")];
  server.subscribe("silent", () => {});
  server.subscribe("echo", ({ reply }) => void server.publish(reply!, EMPTY_BYTES));
  return { time, network, client };
}

describe("the timeouts of requests", () => {
  it("are reported once, never early and at most 10 ms late", () => {
    const { time, client } = build();
    const prng = seededPrng(3);
    const lateness: number[] = [];
    for (let count = 0; count < 300; count += 1) {
      const timeoutMs = randomInteger(prng, 0, 1000);
      const due = time.now() + timeoutMs;
      client.request("silent", EMPTY_BYTES, { timeoutMs }, () => lateness.push(time.now() - due));
      time.advance(randomInteger(prng, 0, 5));
    }
    time.advance(2000);
    expect(lateness).toHaveLength(300);
    expect(minOf(lateness)).toBeGreaterThanOrEqual(0);
    expect(maxOf(lateness)).toBeLessThanOrEqual(10);
    expect(time.step()).toBe(false);
  });

  it("skip an answered request, and include a request that a callback has sent", () => {
    const { time, client } = build();
    const results: string[] = [];
    const ask = (subject: string, timeoutMs: number, then = (): void => {}): void =>
      client.request(subject, EMPTY_BYTES, { timeoutMs }, ({ kind }) => {
        results.push(`${subject} ${timeoutMs}: ${kind}`);
        then();
      });
    ask("echo", 50);
    ask("silent", 60, () => ask("silent", 0));
    ask("silent", 100);
    time.advance(200);
    expect(results).toEqual([
      "echo 50: answer",
      "silent 60: no-answer",
      "silent 0: no-answer",
      "silent 100: no-answer",
    ]);
  });

  it("leave no timer if a callback ends the process", () => {
    const { time, network, client } = build();
    client.request("silent", EMPTY_BYTES, { timeoutMs: 5000 }, () => {});
    client.request("silent", EMPTY_BYTES, { timeoutMs: 50 }, () => network.crash("client"));
    time.advance(100);
    expect(time.step()).toBe(false);
  });
});
