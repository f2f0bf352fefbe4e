import type { Span } from "@quorate/telemetry";

/**
 * Runs `work`, records any error in `span`, and ends the span. `span` is `undefined` if the trace is not
 * sampled.
 */
export async function inSpan<T>(span: Span | undefined, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    span?.fail(error);
    throw error;
  } finally {
    span?.end();
  }
}
