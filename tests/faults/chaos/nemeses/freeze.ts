import { chooseVictims, type Nemesis, type NemesisContext, type FaultTarget } from "../nemesis";

/**
 * Sends SIGSTOP, and SIGCONT at the end. Peers see a host that hangs; the process continues with its old
 * state.
 */
export function freeze(context: NemesisContext, target: FaultTarget): Nemesis {
  let names: readonly string[] = [];
  return {
    async start() {
      names = await chooseVictims(context, target);
      for (const name of names) await context.cluster.control("pause", name);
      return `paused ${names.join(", ")}`;
    },
    async heal() {
      for (const name of names) await context.cluster.control("resume", name);
    },
  };
}
