import { clientFlags } from "../../harness/certificate-directory";
import { succeed } from "../../harness/child-process";
import { forgetPeakMemory, peakMemoryMib } from "../../harness/process-memory";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { untilQuiet } from "../until-quiet";
import type { Door } from "./connection";
import { FLOOD_PREFIX, type FloodName } from "./floods";
import { measureAlone, measureFlood, type Measured } from "./measure-flood";
import { dropHistory, startStore, type Store, type Target } from "./store";

const MIB = 1024 * 1024;
const MANY_CONNECTIONS = 50;
const WARM_UP_SECONDS = 1;
const SPACE_MODE = ["--auto-compaction-mode", "space"];

export interface RowContext {
  readonly target: Target;
  readonly seconds: number;
  /** How the victim calls Quorate, unless it shares the flood's connection. */
  readonly victimWay: Door["way"];
  /** That of the member whose lists are measured. */
  readonly memoryLimit: string | undefined;
  /** Returns the three members that rows share. */
  readonly shared: () => Promise<Store>;
}

export interface Row {
  readonly name: string;
  readonly appliesTo: (target: Target) => boolean;
  readonly measure: (context: RowContext) => Promise<Measured & { readonly remark?: string }>;
}

const LAYOUTS = ["same member", "another member", "many connections", "own connection"] as const;
const AT_MEMBERS = LAYOUTS.slice(0, 2);

/** Large puts come last, because the members go on merging their files for long. */
export const ROWS: readonly Row[] = [
  {
    name: "alone",
    appliesTo: () => true,
    measure: async ({ shared, victimWay, seconds }) =>
      measureAlone(await (await shared()).door(victimWay), seconds),
  },
  ...floodRows("lists", LAYOUTS, AT_MEMBERS),
  ...floodRows("watches", LAYOUTS, AT_MEMBERS),
  ...floodRows("events", ["same member"]),
  ...floodRows("leases", LAYOUTS, AT_MEMBERS),
  ...floodRows("small puts", LAYOUTS),
  ...floodRows("large puts", LAYOUTS),
  historyRow("one key", 64 * MIB, "no setting"),
  historyRow("one key", 64 * MIB, "prefix quota"),
  historyRow("one key", 64 * MIB, "space mode"),
  historyRow("99 KB", 8 * MIB, "no setting"),
  historyRow("99 KB", 8 * MIB, "space mode"),
  { name: "six lists of 190 MB", appliesTo: () => true, measure: largeLists },
];

/** Starts three members that no flood can fill, and lets V8 compile their code. */
export async function startShared(cleanUp: AsyncDisposableStack, target: Target): Promise<Store> {
  const store = await startStore(cleanUp, target, 3, quotaFlags(8192 * MIB));
  const door = await store.door("gRPC");
  await measureFlood({ flood: "small puts", door, connections: 1, warmUpSeconds: 0 }, door, 1);
  await untilQuiet(store.pids());
  return store;
}

function quotaFlags(bytes: number): string[] {
  return ["--quota-backend-bytes", `${bytes}`];
}

function floodRows(
  flood: FloodName,
  layouts: readonly (typeof LAYOUTS)[number][],
  overNats = layouts,
): Row[] {
  return (["gRPC", "NATS"] as const).flatMap((way) =>
    (way === "gRPC" ? layouts : overNats).map((layout): Row => ({
      name: `${flood}, ${way}, ${layout}`,
      appliesTo: ({ isEtcd }) => way === "gRPC" || !isEtcd,
      measure: async ({ shared, victimWay, seconds }) => {
        const store = await shared();
        const door = await store.door(way, layout === "another member" ? "follower" : "leader");
        const connections = layout === "many connections" ? MANY_CONNECTIONS : 1;
        const victimDoor = layout === "own connection" ? undefined : await store.door(victimWay);
        const options = { flood, door, connections, warmUpSeconds: WARM_UP_SECONDS };
        const measured = await measureFlood(options, victimDoor, seconds);
        if (flood === "large puts") await dropHistory(store);
        await untilQuiet(store.pids());
        return measured;
      },
    })),
  );
}

/** A flood rewrites little data in one small member, and no client compacts. */
function historyRow(
  flood: FloodName,
  storeBytes: number,
  setting: "no setting" | "prefix quota" | "space mode",
): Row {
  return {
    name: `${flood} rewritten in ${storeBytes / MIB} MiB, ${setting}`,
    appliesTo: ({ isEtcd, build }) => setting === "no setting" || (!isEtcd && build === undefined),
    measure: async ({ target, victimWay, seconds }) => {
      await using cleanUp = new AsyncDisposableStack();
      const flags = [...quotaFlags(storeBytes), ...(setting === "space mode" ? SPACE_MODE : [])];
      const store = await startStore(cleanUp, target, 1, flags);
      if (setting === "prefix quota") {
        const command = [
          "quota",
          "set",
          FLOOD_PREFIX,
          "--bytes",
          "10MiB",
          ...clientFlags([await store.leader()], store.certificates),
        ];
        await succeed(nodeExecutable, [serviceMain("quorate"), ...command]);
      }
      const logged = store.log?.().length;
      const options = { flood, door: await store.door("gRPC"), connections: 1, warmUpSeconds: 0 };
      const measured = await measureFlood(options, await store.door(victimWay), 2 * seconds);
      const warnings =
        store
          .log?.()
          .slice(logged)
          .match(/^.*\b(warn|error)\b/gim)?.length ?? 0;
      const remark = `${measured.flood.responded} puts taken${store.log ? `, ${warnings} warnings logged` : ""}`;
      return { ...measured, remark };
    },
  };
}

async function largeLists({
  target,
  victimWay,
  seconds,
  memoryLimit,
}: RowContext): ReturnType<Row["measure"]> {
  await using cleanUp = new AsyncDisposableStack();
  const flags = target.isEtcd || memoryLimit === undefined ? [] : ["--memory-limit", memoryLimit];
  const store = await startStore(cleanUp, target, 1, flags);
  const options = {
    flood: "190 MB",
    door: await store.door("gRPC"),
    connections: 6,
    warmUpSeconds: 0,
  } as const;
  const forgetPeaks = (): void => store.pids().forEach(forgetPeakMemory);
  const measured = await measureFlood(options, await store.door(victimWay), 3 * seconds, forgetPeaks);
  const peakMib = store.pids().reduce((sum, pid) => sum + peakMemoryMib(pid), 0);
  return { ...measured, remark: `${measured.flood.responded} answered, peak ${peakMib.toFixed(0)} MiB` };
}
