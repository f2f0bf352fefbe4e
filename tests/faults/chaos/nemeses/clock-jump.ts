import { dirname, join } from "node:path";
import { randomPick } from "@quorate/base";

import { clockEnvironment, setClock } from "../../../harness/clock-jumps";
import { chooseVictims, type Nemesis, type NemesisContext, type FaultTarget } from "../nemesis";

const HOUR_MS = 3_600_000;
const MONTH_MS = 30 * 24 * HOUR_MS;
/** The sizes of clock jumps: some about as long as ticks, elections and leases, and some much longer. */
const JUMPS_MS = [-MONTH_MS, -HOUR_MS, -30_000, -1500, -100, 100, 1500, 30_000, HOUR_MS, MONTH_MS];

/**
 * The file that sets a member's clock. It is outside the members' directories, because a fault may delete
 * those.
 */
function clockFileOf(membersDir: string, name: string): string {
  return join(dirname(membersDir), "clocks", name);
}

/** Environment of a raft-node whose wall clock a test can set. */
export function environmentWithClock(membersDir: string, name: string): Readonly<Record<string, string>> {
  return clockEnvironment(clockFileOf(membersDir, name));
}

/** Moves the wall clocks of some members by different times, and back at the end. */
export function clockJump(context: NemesisContext, target: FaultTarget): Nemesis {
  const { cluster, prng } = context;
  const clock = (name: string): string => clockFileOf(dirname(cluster.memberDir(name)), name);
  let names: readonly string[] = [];
  return {
    async start() {
      names = await chooseVictims(context, target);
      const jumps = names.map((name) => ({ name, byMs: randomPick(prng, JUMPS_MS) }));
      for (const { name, byMs } of jumps) setClock(clock(name), byMs);
      return `set clocks by ${jumps.map(({ name, byMs }) => `${byMs} ms at ${name}`).join(", ")}`;
    },
    heal() {
      for (const name of names) setClock(clock(name), 0);
      return Promise.resolve();
    },
  };
}
