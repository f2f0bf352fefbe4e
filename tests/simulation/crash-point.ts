import type { Actor } from "@quorate/base";
import { ProcessEnd } from "./process-end";
import type { Boundary } from "./schedule";

/** Ends a process between two of its effects, at a given boundary. */
export class CrashPoint {
  #trigger: { readonly boundary: Boundary; skip: number; readonly powerLoss: boolean } | undefined;

  /** The process will end when it passes `boundary`, after passing it `skip` times before. */
  arm(boundary: Boundary, skip: number, powerLoss: boolean): void {
    this.#trigger = { boundary, skip, powerLoss };
  }

  disarm(): void {
    this.#trigger = undefined;
  }

  /**
   * Is called whenever the process passes a boundary.
   *
   * @throws {ProcessEnd} The crash point is reached.
   */
  cross(boundary: Boundary): void {
    const trigger = this.#trigger;
    if (trigger?.boundary !== boundary) return;
    const isSkipped = trigger.skip > 0;
    trigger.skip -= 1;
    if (isSkipped) return;
    throw new ProcessEnd(trigger.powerLoss);
  }

  /** Wraps `actor`, so that it passes the boundary before the end of each of its turns. */
  crossing<M>(boundary: Boundary, actor: Actor<M>): Actor<M> {
    return {
      receive: (message) => actor.receive(message),
      turnEnded: () => {
        this.cross(boundary);
        actor.turnEnded?.();
      },
    };
  }
}
