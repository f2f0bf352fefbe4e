import {
  TIMED_REVISIONS_MAX,
  type ClusterEvent,
  type Overview,
  type RevisionTime,
  type RevisionTimes,
  type Timeline,
  type Usage,
} from "@quorate/inspection";
import { decodedKey, encodedKey } from "./keys";
import { call, type CallOptions } from "./requests";

/** The timeout for an overview. A gateway responds within about a second, even if members hang. */
const OVERVIEW_TIMEOUT_MS = 5000;

export interface Lease {
  /** The lease id in hexadecimal, as commands print it. */
  readonly id: string;
  /** The remaining TTL. Negative if the lease has expired. */
  readonly leftSeconds: number;
  readonly grantedSeconds: number;
  readonly keys: readonly string[];
}

export function readOverview(signal: AbortSignal): Promise<Overview> {
  return fetchReport("overview", {}, { signal, deadline: AbortSignal.timeout(OVERVIEW_TIMEOUT_MS) });
}

/** Reads the events of the timeline, oldest first. */
export async function readEvents(signal: AbortSignal): Promise<readonly ClusterEvent[]> {
  return (
    await fetchReport<Timeline>("events", {}, { signal, deadline: AbortSignal.timeout(OVERVIEW_TIMEOUT_MS) })
  ).events;
}

export async function readRevisionTimes(
  revisions: readonly number[],
  signal: AbortSignal,
): Promise<readonly RevisionTime[]> {
  return (await fetchReport<RevisionTimes>("revisiontimes", { revisions }, { signal })).times;
}

/** Returns a revision before which everything was written more than `agoMs` ago, by the gateway's clock. */
export async function readRevisionAt(
  agoMs: number,
  currentRevision: number,
  signal: AbortSignal,
): Promise<number> {
  const targetTime = (await readOverview(signal)).time - agoMs;
  let lowRevision = 1;
  let highRevision = currentRevision;
  // Each request reads the write times of evenly spaced sample revisions, and narrows the search range to the
  // gap between two samples. If no write times are known, the range doesn't shrink, and the search ends.
  for (let step = Infinity; step > 1 && lowRevision <= highRevision;) {
    const nextStep = Math.ceil((highRevision - lowRevision + 1) / TIMED_REVISIONS_MAX);
    if (nextStep >= step) break;
    step = nextStep;
    const sampleRevisions = Array.from(
      { length: Math.floor((highRevision - lowRevision) / step) + 1 },
      (_, index) => lowRevision + index * nextStep,
    );
    const sampleTimes = await readRevisionTimes(sampleRevisions, signal);
    lowRevision =
      (sampleTimes.findLast(({ latest }) => latest < targetTime)?.revision ?? lowRevision - 1) + 1;
    highRevision = sampleTimes.find(({ latest }) => latest >= targetTime)?.revision ?? highRevision;
  }
  return lowRevision;
}

/**
 * Reads the sizes and key counts one level below `prefix`. `from` is the key at which the page of results
 * begins.
 */
export function readUsage(prefix: string, from: string, signal: AbortSignal): Promise<Usage> {
  return fetchReport("usage", { prefix: encodedKey(prefix), from: encodedKey(from) }, { signal });
}

/** Reads the ids of all leases, in decimal. */
export async function readLeaseIds(signal: AbortSignal): Promise<string[]> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>("lease/leases", {}, { signal });
  return leases.map(({ ID }) => ID);
}

export async function readLease(ID: string, withKeys: boolean, signal: AbortSignal): Promise<Lease> {
  type TimeToLiveJson = { TTL?: string; grantedTTL?: string; keys?: string[] };
  const {
    TTL = 0,
    grantedTTL = 0,
    keys = [],
  } = await call<TimeToLiveJson>("lease/timetolive", { ID, keys: withKeys }, { signal });
  const id = BigInt.asUintN(64, BigInt(ID)).toString(16);
  return { id, leftSeconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys: keys.map(decodedKey) };
}

async function fetchReport<T>(name: string, request: object, options: CallOptions): Promise<T> {
  return JSON.parse((await call<{ json: string }>(`inspection/${name}`, request, options)).json) as T;
}
