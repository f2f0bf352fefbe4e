import { createSampler, TracingConfigurationError } from "./sampling";
import { formatTraceContext, type TraceContext } from "./trace-context";

const spanId = "b7ad6b7169203331";

function context(sampled: boolean, traceId = "0af7651916cd43dd8448eb2100000000"): TraceContext {
  return formatTraceContext({ traceId, spanId, sampled });
}

describe("createSampler", () => {
  it.each([
    // sampler, root, sampled parent, unsampled parent
    [undefined, true, true, false],
    ["parentbased_always_on", true, true, false],
    ["parentbased_always_off", false, true, false],
    ["always_on", true, true, true],
    ["always_off", false, false, false],
  ])("%s: root %s, sampled parent %s, other parent %s", (name, root, sampledParent, otherParent) => {
    const sampler = createSampler({ OTEL_TRACES_SAMPLER: name }, () => 0.5);
    expect([sampler(undefined), sampler(context(true)), sampler(context(false))]).toEqual([
      root,
      sampledParent,
      otherParent,
    ]);
  });

  it("samples the configured ratio of new traces", () => {
    for (const name of ["traceidratio", "parentbased_traceidratio"]) {
      const env = { OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: "0.1" };
      expect(createSampler(env, () => 0.09)(undefined)).toBe(true);
      expect(createSampler(env, () => 0.1)(undefined)).toBe(false);
    }
  });

  it("decides by the trace id if the parent doesn't decide", () => {
    const sampler = createSampler(
      { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.5" },
      () => 0,
    );
    expect(sampler(context(false, "0af7651916cd43dd8448eb217fffffff"))).toBe(true);
    expect(sampler(context(true, "0af7651916cd43dd8448eb2180000000"))).toBe(false);
  });

  it("refuses unknown samplers and invalid ratios", () => {
    expect(() => createSampler({ OTEL_TRACES_SAMPLER: "sometimes" }, () => 0)).toThrow(
      TracingConfigurationError,
    );
    for (const ratio of ["2", "-1", "half"]) {
      const env = { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: ratio };
      expect(() => createSampler(env, () => 0)).toThrow("a number from 0 to 1");
    }
  });
});
