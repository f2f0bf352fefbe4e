import { isSampled, traceIdsOf, type TraceContext } from "./trace-context";

/** Decides once for each request whether its spans are recorded. */
export type Sampler = (parent: TraceContext | undefined) => boolean;

const CONSTANT_SAMPLERS = new Map<string, Sampler>([
  ["always_on", () => true],
  ["always_off", () => false],
]);

/** A variable of OpenTelemetry has an invalid value. */
export class TracingConfigurationError extends Error {
  override readonly name = "TracingConfigurationError";
  readonly code = "tracing-configuration";

  constructor(
    readonly variable: string,
    readonly given: string,
    allowed: string,
  ) {
    super(`${variable} is ${JSON.stringify(given)}, but must be ${allowed}`);
  }
}

/**
 * Returns the sampler that `OTEL_TRACES_SAMPLER` and `OTEL_TRACES_SAMPLER_ARG` choose. Default:
 * `parentbased_always_on`.
 *
 * @param random Returns a number from 0 to below 1. Called for each request that begins a trace.
 * @throws {TracingConfigurationError} A variable has an invalid value.
 */
export function createSampler(
  env: Readonly<Record<string, string | undefined>>,
  random: () => number,
): Sampler {
  const samplerName = env.OTEL_TRACES_SAMPLER || "parentbased_always_on";
  const rootSamplerName = samplerName.replace(/^parentbased_/, "");
  const rootSampler =
    rootSamplerName === "traceidratio"
      ? ratioSampler(parseRatio(env), random)
      : CONSTANT_SAMPLERS.get(rootSamplerName);
  if (rootSampler !== undefined)
    return rootSamplerName === samplerName ? rootSampler : parentBasedSampler(rootSampler);
  throw new TracingConfigurationError(
    "OTEL_TRACES_SAMPLER",
    samplerName,
    "always_on, always_off or traceidratio, or one of these after parentbased_",
  );
}

function parentBasedSampler(rootSampler: Sampler): Sampler {
  return (parent) => (parent === undefined ? rootSampler(undefined) : isSampled(parent));
}

/**
 * Returns a sampler that samples the given fraction of the traces. For an existing trace the sampler decides
 * by the trace id, so that all processes make the same decision.
 */
function ratioSampler(ratio: number, random: () => number): Sampler {
  return (parent) => {
    const ids = parent === undefined ? undefined : traceIdsOf(parent);
    const uniformValue =
      ids === undefined ? random() : Number.parseInt(ids.traceId.slice(-8), 16) / 0x1_0000_0000;
    return uniformValue < ratio;
  };
}

function parseRatio(env: Readonly<Record<string, string | undefined>>): number {
  const text = env.OTEL_TRACES_SAMPLER_ARG || "1";
  const ratio = Number(text);
  if (!(ratio >= 0 && ratio <= 1)) {
    throw new TracingConfigurationError("OTEL_TRACES_SAMPLER_ARG", text, "a number from 0 to 1");
  }
  return ratio;
}
