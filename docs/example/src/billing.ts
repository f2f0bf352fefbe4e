// Writes an invoice for each order. Any number of copies can run: they share the jobs, and one of them writes the report.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { exactly, type Leadership, type TypedJob } from "@quorate/client";
import {
  type BillingJob,
  DEFAULT_SETTINGS,
  invoicesOf,
  LAST_INVOICE,
  REPORT,
  REPORTERS,
  SETTINGS,
  Settings,
  TTL_SECONDS,
  unbilledOf,
} from "./model.js";
import { connect, stopSignal } from "./service.js";
import { inSpan, startTracing } from "./tracing.js";

const REPORT_EVERY_MS = 2000;
const me = `${hostname()}-${process.pid}`;

await using _tracing = startTracing("billing");
await using client = await connect("billing");
const [invoices, unbilled] = [invoicesOf(client), unbilledOf(client)];

// An informer follows the key through failovers and compactions. No job is taken before it has read the settings.
await using informer = client.informer(exactly(SETTINGS), {
  decode: (stored) => Settings.parse(stored.json()),
});
await informer.synced;
let settings = informer.get(SETTINGS)?.value ?? DEFAULT_SETTINGS;

const stop = stopSignal();
stop.addEventListener("abort", () => void informer.close());
console.log(`billing is ready as ${me}`);
// After the signal, `work` waits for the jobs that have begun, and the leader resigns.
await Promise.all([followSettings(), unbilled.work(bill, { signal: stop }), reportWhenLeader()]);

/** `forEach` runs its handler in the trace of the put. */
function followSettings(): Promise<void> {
  return informer.events().forEach((event) =>
    inSpan("apply settings", () => {
      if (event.type === "invalid")
        return console.error("The new settings are invalid, so the old ones stay.");
      settings = event.type === "deleted" ? DEFAULT_SETTINGS : event.new.value;
      console.log(`the tax is ${settings.taxPercent} %`);
    }),
  );
}

/** A job may be begun twice, but is finished once. So all its effects are in `finish`, and no number is skipped or given twice. */
function bill(job: TypedJob<BillingJob>): Promise<void> {
  const order = job.data;
  const cents = Math.round(order.cents * (1 + settings.taxPercent / 100));
  return inSpan("write invoice", () =>
    job.finish(async (tx) => {
      const number = Number((await tx.get(LAST_INVOICE))?.text ?? 0) + 1;
      tx.put(LAST_INVOICE, `${number}`);
      await invoices.in(tx).put(order.id, { number, cents });
    }),
  );
}

async function reportWhenLeader(): Promise<void> {
  const election = client.election(REPORTERS, { ttlSeconds: TTL_SECONDS });
  while (!stop.aborted) {
    try {
      await using leadership = await election.campaign(me, { signal: stop });
      console.log("this copy leads");
      while (leadership.isHeld && !stop.aborted) {
        await report(leadership);
        await pause();
      }
    } catch (error) {
      if (!stop.aborted) console.error(`No report for now: ${String(error)}`);
      await pause();
    }
  }
}

async function report(leadership: Leadership): Promise<void> {
  const text = JSON.stringify({ by: me, ...(await unbilled.counts()) });
  // A leader that was frozen may not know of its successor yet. The guard refuses its write.
  await client.put(REPORT, text, { guard: leadership.guard });
}

/** Waits for the time of the next report, or for the signal to stop. */
function pause(): Promise<void> {
  return sleep(REPORT_EVERY_MS, undefined, { signal: stop }).catch(() => undefined);
}
