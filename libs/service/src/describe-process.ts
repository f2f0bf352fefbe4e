import { hostname } from "node:os";
import type { ProcessFacts } from "@quorate/inspection";
import { QUORATE_BUILD } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";

/** Returns the status that this process reports about itself for overviews. */
export function describeProcess(transport: Pick<Transport, "status" | "broker">): ProcessFacts {
  return {
    host: hostname(),
    pid: process.pid,
    version: QUORATE_BUILD,
    startedAt: Math.round(performance.timeOrigin),
    broker: transport.status === "connected" ? transport.broker?.() : undefined,
  };
}
