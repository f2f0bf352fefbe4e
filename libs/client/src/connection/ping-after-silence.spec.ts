import { EMPTY_BYTES, VirtualTime } from "@quorate/base";
import type { RequestResult } from "@quorate/transport";
import { deferred } from "../calls/deferred";
import { PingAfterSilence } from "./ping-after-silence";

function start() {
  const time = new VirtualTime();
  const ping = deferred<void>();
  const sent: ((result: RequestResult) => void)[] = [];
  const results: string[] = [];
  const requests = new PingAfterSilence(
    { request: (_subject, _payload, _options, callback) => void sent.push(callback) },
    { flush: () => ping.promise },
    time,
  );
  const ask = () =>
    requests.request("subject", EMPTY_BYTES, { timeoutMs: 1000 }, ({ kind }) => results.push(kind));
  return { time, ping, sent, results, ask, requests };
}

describe("PingAfterSilence", () => {
  it("sends nothing after a pause if the connection turns out to be closed, also if an old answer arrives", async () => {
    const { time, ping, sent, results, ask } = start();
    ask();
    time.advance(8000);
    sent[0]!({ kind: "answer", payload: EMPTY_BYTES, headers: undefined });
    ask();
    ping.reject(new Error("closed"));
    await ping.promise.catch(String);
    expect([sent.length, results]).toEqual([1, ["answer", "not-sent"]]);
  });

  it("sends a waiting request before the client is closed", () => {
    const { time, sent, ask, requests } = start();
    time.advance(8000);
    ask();
    requests.stopChecking();
    ask();
    expect(sent).toHaveLength(2);
  });

  it("sends the requests that are still awaited when the broker has answered, and later ones at once", async () => {
    const { time, ping, sent, results, ask } = start();
    time.advance(8000);
    ask();
    time.advance(1000);
    ask();
    ping.resolve();
    await ping.promise;
    ask();
    expect([sent.length, results]).toEqual([2, ["not-sent"]]);
  });
});
