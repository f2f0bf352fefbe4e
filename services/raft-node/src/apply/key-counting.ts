import type { Clock } from "@quorate/base";
import type { StateMachine } from "@quorate/state-machine";
import type { CountedKeys, ThreadMeters } from "../meters/thread-meters";

/**
 * Counts keys ahead of time, in small steps: all keys after a start, later the new ones. So a transaction that counts a
 * large range does not block other requests.
 */
export class KeyCounting {
  #isScheduled = false;
  #isPaused = false;

  constructor(
    private readonly options: { readonly stepWork: number; readonly stepPauseMs: number },
    private readonly dependencies: {
      /** Read again at each step, because a snapshot replaces the state machine. */
      readonly state: { readonly stateMachine: Pick<StateMachine, "isCounted" | "countAhead"> & CountedKeys };
      readonly clock: Clock;
      readonly meters: Pick<ThreadMeters, "keysCounted">;
    },
  ) {
    this.goOn();
  }

  /** Must be called after changes of the store. */
  goOn(): void {
    if (this.#isScheduled || this.#isPaused || this.dependencies.state.stateMachine.isCounted) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(this.options.stepPauseMs, () => this.#step());
  }

  /** Called before a snapshot replaces the state. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.goOn();
  }

  #step(): void {
    this.#isScheduled = false;
    if (this.#isPaused) return;
    const { state, meters } = this.dependencies;
    state.stateMachine.countAhead(this.options.stepWork);
    meters.keysCounted(state.stateMachine);
    this.goOn();
  }
}
