import { victims, type Nemesis, type Scene, type Whom } from "../nemesis";

/** Sends SIGSTOP, and SIGCONT at the end. Peers see a host that hangs; the process continues with its old state. */
export function freeze(context: Scene, target: Whom): Nemesis {
  let names: readonly string[] = [];
  return {
    async start() {
      names = await victims(context, target);
      for (const name of names) await context.cluster.tell("pause", name);
      return `paused ${names.join(", ")}`;
    },
    async heal() {
      for (const name of names) await context.cluster.tell("resume", name);
    },
  };
}
