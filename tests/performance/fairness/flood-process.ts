import { setTimeout as pause } from "node:timers/promises";

import { openConnection } from "./connection";
import { FLOODS } from "./floods";
import type { FloodFigures, FloodOptions } from "./measure-flood";
import { prepareVictim } from "./victim";

const AFTER_REFUSAL_MS = 50;

/** Floods, tells its parent when it is warm, and sends its figures when the victim has finished. */
async function main({ flood, door, connections, warmUpSeconds, victimSeconds }: FloodOptions): Promise<void> {
  const { callers, prepare } = FLOODS[flood];
  const all = await Promise.all(Array.from({ length: connections }, () => openConnection(door)));
  const calls = all.map((connection) => connection.calls(false));
  const victim = victimSeconds === undefined ? undefined : await prepareVictim(all[0]!.calls(true));
  const callerOf = await prepare(calls[0]!);
  let counts = { responded: 0, refused: 0 };
  const repeat = async (call: () => Promise<unknown>): Promise<void> => {
    for (;;) {
      try {
        await call();
        counts.responded += 1;
      } catch (error) {
        // A wrong response ends the benchmark.
        if (error instanceof RangeError) throw error;
        counts.refused += 1;
        await pause(AFTER_REFUSAL_MS);
      }
    }
  };
  for (let at = 0; at < callers; at += 1)
    void repeat(callerOf(at, calls[at % connections]!, all[at % connections]!));
  if (warmUpSeconds > 0) await pause(warmUpSeconds * 1000);
  counts = { responded: 0, refused: 0 };
  const from = performance.now();
  const cpuBefore = process.cpuUsage();
  process.send!("warm");
  const ownVictim = await victim?.(victimSeconds!);
  if (ownVictim === undefined) await new Promise((resolve) => process.once("message", resolve));
  const seconds = (performance.now() - from) / 1000;
  const { user, system } = process.cpuUsage(cpuBefore);
  const figures: FloodFigures = { ...counts, seconds, cores: (user + system) / 1e6 / seconds };
  process.send!({ flood: figures, ...(ownVictim && { victim: ownVictim }) });
}

process.once("disconnect", () => process.exit(1));
void main(JSON.parse(process.argv[2] ?? "") as FloodOptions);
