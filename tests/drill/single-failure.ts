import { setTimeout as pause } from "node:timers/promises";

import type { ExtraClients } from "./application/extra-clients";
import { logToJournal } from "./application/progress";

/**
 * The minimum duration of a measured fault. A lock, session or job whose renewals don't get through is lost
 * 10 s after the fault at the latest.
 */
export const FAULT_MIN_MS = 12_000;

/**
 * How long the checks of a measured fault wait. They poll over new TLS connections and start commands, which
 * would take the processors from the cluster while it fails over.
 */
const CHECKS_BEGIN_AFTER_MS = 5000;

/** The failure of one process or machine, while it is being measured. */
export interface SingleFailure {
  readonly clients: ExtraClients;
  /** From the fault until its repair. */
  period?: { readonly from: number; readonly to: number };
}

export interface Fault {
  readonly cause: () => Promise<unknown> | void;
  /** The checks that must pass before the repair. */
  readonly meanwhile: () => Promise<unknown>;
  readonly repair: () => Promise<unknown> | void;
}

/**
 * Causes one fault, runs its checks, and repairs it. If it is measured as a single failure, it lasts longer
 * than a lock's TTL, however soon the application works again.
 */
export async function injectFault(
  { failure }: { readonly failure?: SingleFailure | undefined },
  { cause, meanwhile, repair }: Fault,
): Promise<void> {
  logToJournal("The fault begins.");
  const from = performance.now();
  await cause();
  if (failure === undefined) await meanwhile();
  else await Promise.all([pause(CHECKS_BEGIN_AFTER_MS).then(meanwhile), pause(FAULT_MIN_MS)]);
  if (failure !== undefined) failure.period = { from, to: performance.now() };
  logToJournal("The fault ends.");
  await repair();
}
