import type { LogIndex } from "@quorate/raft";
import { StateMachine, type StateColumn, type StateMachineOptions } from "@quorate/state-machine";
import type { KeyValueStore, SnapshotStorage } from "@quorate/storage";

/** The current database and the state machine on it. A snapshot replaces both. */
export class AppliedState {
  readonly storage: SnapshotStorage<StateColumn>;
  #stateMachine: StateMachine;

  constructor(
    dependencies: { readonly storage: SnapshotStorage<StateColumn> },
    private readonly options: StateMachineOptions = {},
  ) {
    this.storage = dependencies.storage;
    this.#stateMachine = this.stateMachineOn(this.store);
  }

  get store(): KeyValueStore<StateColumn> {
    return this.storage.store;
  }

  get stateMachine(): StateMachine {
    return this.#stateMachine;
  }

  /** Reads all cached state from the database again. */
  reload(): void {
    this.#stateMachine = this.stateMachineOn(this.store);
  }

  /**
   * Creates a state machine on another store, such as a snapshot that is not installed yet.
   *
   * @throws {UnsupportedVersionError}
   */
  stateMachineOn(store: KeyValueStore<StateColumn>): StateMachine {
    return new StateMachine(this.options, { view: store });
  }

  /** Replaces the state by the sealed snapshot. Until `installed` is called nothing may be read or applied. */
  install(index: LogIndex, installed: () => void): void {
    this.storage.install(index, () => {
      this.reload();
      installed();
    });
  }
}
