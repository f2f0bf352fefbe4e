import type { LogIndex } from "@quorate/raft";
import { StateMachine, type StateColumn, type StateMachineOptions } from "@quorate/state-machine";
import type { KeyValueStore, SnapshotStorage } from "@quorate/storage";

/** The current database and the state machine on it. A snapshot replaces both. */
export class AppliedState {
  #stateMachine: StateMachine;

  constructor(
    private readonly dependencies: { readonly storage: SnapshotStorage<StateColumn> },
    private readonly options: StateMachineOptions = {},
  ) {
    this.#stateMachine = this.stateMachineOn(this.store);
  }

  get storage(): SnapshotStorage<StateColumn> {
    return this.dependencies.storage;
  }

  get store(): KeyValueStore<StateColumn> {
    return this.dependencies.storage.store;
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
    this.dependencies.storage.install(index, () => {
      this.#stateMachine = this.stateMachineOn(this.store);
      installed();
    });
  }
}
