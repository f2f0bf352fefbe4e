import { EMPTY_BYTES, Histogram, VirtualTime } from "@quorate/base";
import { MetricRegistry, onTelemetryFailure } from "@quorate/telemetry";
import { definiteFailure } from "../../call/request-failure";
import { RoutedCall, type CallOutcome } from "../../call/routed-call";
import { ActivityMeter } from "./activity-meter";
import { CallMeters, metered } from "./call-meters";

const CONTEXT = { timeoutMs: 1, requireLeader: false };
const OK: CallOutcome = { kind: "ok", bytes: EMPTY_BYTES };

function bug(): never {
  throw new Error("bug");
}

describe("a bug in a meter", () => {
  const failed = jest.fn();
  beforeEach(() => onTelemetryFailure(failed.mockClear()));
  afterEach(() => {
    onTelemetryFailure(undefined);
    jest.restoreAllMocks();
  });

  it("leaves a call its one answer", () => {
    jest.spyOn(Histogram.prototype, "observe").mockImplementation(bug);
    const meter = new CallMeters({
      registry: new MetricRegistry(),
      clock: new VirtualTime(),
    }).createNatsMeter("kv", "put");
    const done = jest.fn();
    metered((_request, _context, respond) => void respond(OK), meter)(EMPTY_BYTES, CONTEXT, done);
    expect(done.mock.calls).toEqual([[OK]]);
    expect(failed).toHaveBeenCalledTimes(1);
  });

  it("doesn't reach the code that ends or refuses a call", () => {
    const activity = new ActivityMeter({ prefixDepth: 1 }, Object.assign(new VirtualTime(), { now: bug }));
    const fields = { bytes: EMPTY_BYTES, startedAt: 0, deadline: 1, address: "127.0.0.1:1", done: jest.fn() };
    activity.ended(new RoutedCall({ kind: "put", ...fields }), OK);
    activity.refused(CONTEXT, definiteFailure("too-many-requests"));
    expect(failed).toHaveBeenCalledTimes(2);
  });
});
