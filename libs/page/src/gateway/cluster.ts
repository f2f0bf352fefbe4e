import type {
  ClusterEvent,
  Overview,
  RevisionTime,
  RevisionTimes,
  Timeline,
  Usage,
} from "@quorate/inspection";
import { decodedKey, encodedKey } from "./keys";
import { call } from "./requests";

/** A gateway answers within about a second, even if members hang. */
const OVERVIEW_MS = 5000;

export interface Lease {
  /** In hexadecimal, as commands print it. */
  readonly id: string;
  /** Negative if the lease has ended. */
  readonly leftSeconds: number;
  readonly grantedSeconds: number;
  readonly keys: readonly string[];
}

export function readOverview(signal: AbortSignal): Promise<Overview> {
  return report("overview", {}, AbortSignal.any([signal, AbortSignal.timeout(OVERVIEW_MS)]));
}

/** Oldest first. */
export async function readEvents(signal: AbortSignal): Promise<readonly ClusterEvent[]> {
  return (await report<Timeline>("events", {}, AbortSignal.any([signal, AbortSignal.timeout(OVERVIEW_MS)])))
    .events;
}

export async function readRevisionTimes(
  revisions: readonly number[],
  signal: AbortSignal,
): Promise<readonly RevisionTime[]> {
  return (await report<RevisionTimes>("revisiontimes", { revisions }, signal)).times;
}

export function readUsage(prefix: string, from: string, signal: AbortSignal): Promise<Usage> {
  return report("usage", { prefix: encodedKey(prefix), from: encodedKey(from) }, signal);
}

/** Returns the ids in decimal. */
export async function readLeaseIds(signal: AbortSignal): Promise<string[]> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>("lease/leases", {}, signal);
  return leases.map(({ ID }) => ID);
}

export async function readLease(ID: string, withKeys: boolean, signal: AbortSignal): Promise<Lease> {
  type Answer = { TTL?: string; grantedTTL?: string; keys?: string[] };
  const {
    TTL = 0,
    grantedTTL = 0,
    keys = [],
  } = await call<Answer>("lease/timetolive", { ID, keys: withKeys }, signal);
  const id = BigInt.asUintN(64, BigInt(ID)).toString(16);
  return { id, leftSeconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys: keys.map(decodedKey) };
}

async function report<T>(name: string, request: object, signal: AbortSignal): Promise<T> {
  return JSON.parse((await call<{ json: string }>(`inspection/${name}`, request, signal)).json) as T;
}
