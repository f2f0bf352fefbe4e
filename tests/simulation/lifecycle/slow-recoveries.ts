import { randomChance, randomPick } from "@quorate/base";
import type { RecoveryOptions } from "@quorate/lifecycle";
import { NOTE_INTERVAL_MS } from "@quorate/witness";
import type { Machine } from "./machine";
import { RecoverCommand, type Pause } from "./recover";
import type { World } from "./world";

const PAUSES_MS: Readonly<Record<Pause, readonly number[]>> = {
  prompt: [0, 1000, 3000, 10_000, 30_000],
  laterSurvey: [3000],
  laterWitness: [1.5 * NOTE_INTERVAL_MS],
};

/**
 * The runs of `quorate recover` that wait for the operator's response, or for their second check. Some can't
 * read the backups.
 */
export class SlowRecoveries {
  readonly #resumeAt = new Map<RecoverCommand, number>();

  constructor(private readonly world: World) {}

  start(machine: Machine, options: RecoveryOptions): void {
    this.#run(new RecoverCommand(machine, options, randomChance(this.world.prng, 0.7)));
  }

  tick(): void {
    for (const [command, resumeAt] of this.#resumeAt) {
      if (resumeAt > this.world.now) continue;
      this.#resumeAt.delete(command);
      if (this.world.machines.includes(command.machine)) this.#run(command);
    }
  }

  /** The operator interrupts them all. */
  end(): void {
    this.#resumeAt.clear();
  }

  #run(command: RecoverCommand): void {
    const { world } = this;
    const pause = command.run();
    if (typeof pause !== "string") return;
    world.recordEvent(`recover waits at ${command.machine.name}: ${pause}`);
    this.#resumeAt.set(command, world.now + randomPick(world.prng, PAUSES_MS[pause]));
  }
}
