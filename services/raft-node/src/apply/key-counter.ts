import type { StateMachine } from "@quorate/state-machine";
import type { CountedKeys, ThreadMeters } from "../meters/thread-meters";
import type { BackgroundPace } from "../disk/background-pace";

/**
 * Counts keys ahead of time, in small steps: all keys after a start, and later the new keys. So a transaction
 * that counts a large range does not block other requests.
 */
export class KeyCounter {
  #isScheduled = false;
  #isPaused = false;

  constructor(
    private readonly options: { readonly rowsPerStep: number },
    private readonly dependencies: {
      /** Read again at each step, because a snapshot replaces the state machine. */
      readonly state: { readonly stateMachine: Pick<StateMachine, "isCounted" | "countAhead"> & CountedKeys };
      readonly background: BackgroundPace;
      readonly meters: Pick<ThreadMeters, "keysCounted">;
    },
  ) {
    this.scheduleStep();
  }

  /** Schedules a step if some keys are not counted yet. Must be called after changes of the store. */
  scheduleStep(): void {
    if (this.#isScheduled || this.#isPaused || this.dependencies.state.stateMachine.isCounted) return;
    this.#isScheduled = true;
    this.dependencies.background.scheduleStep(() => this.#step());
  }

  /** Called before a snapshot replaces the state. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.scheduleStep();
  }

  #step(): void {
    this.#isScheduled = false;
    if (this.#isPaused) return;
    const { state, meters } = this.dependencies;
    state.stateMachine.countAhead(this.options.rowsPerStep);
    meters.keysCounted(state.stateMachine);
    this.scheduleStep();
  }
}
