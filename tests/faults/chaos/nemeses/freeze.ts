import { victims, type Nemesis, type Scene, type Whom } from "../nemesis";

/** Sends SIGSTOP, and SIGCONT at the end. Peers see a host that hangs; the process continues with its old state. */
export function freeze(scene: Scene, whom: Whom): Nemesis {
  let names: readonly string[] = [];
  return {
    async start() {
      names = await victims(scene, whom);
      for (const name of names) await scene.cluster.tell("pause", name);
      return `paused ${names.join(", ")}`;
    },
    async heal() {
      for (const name of names) await scene.cluster.tell("resume", name);
    },
  };
}
