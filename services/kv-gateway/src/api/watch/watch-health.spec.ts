import { VirtualTime } from "@quorate/base";
import { NO_FANOUT_MESSAGE, WatchProbe } from "./watch-health";

it("the probe of the fan-outs opens no stream once its gateway stops, and still answers", () => {
  const time = new VirtualTime();
  const stream = { open: jest.fn(), close: jest.fn() };
  const probe = new WatchProbe(() => stream, time);
  const verdict = jest.fn();
  probe.check(verdict);
  probe.close();
  time.advance(5000);
  probe.check(verdict);
  expect([stream.open, stream.close].map(({ mock }) => mock.calls.length)).toEqual([1, 1]);
  expect(verdict.mock.calls).toEqual([[NO_FANOUT_MESSAGE], [NO_FANOUT_MESSAGE]]);
});
