import type { LogIndex } from "@quorate/raft";
import {
  isUnfinished,
  StateMachine,
  undoLastStep,
  type StateColumn,
  type StateMachineOptions,
} from "@quorate/state-machine";
import type { KeyValueStore, SnapshotStorage } from "@quorate/storage";
import { QueueCensus } from "./queue-census";

/** The current database and the state machine on it. A snapshot replaces both. */
export class AppliedState {
  readonly storage: SnapshotStorage<StateColumn>;
  /** Knows the names of the work queues in the store, and counts their jobs. */
  readonly queues = new QueueCensus();
  #stateMachine: StateMachine;

  constructor(
    private readonly dependencies: {
      readonly storage: SnapshotStorage<StateColumn>;
      /**
       * The handle through which the reader thread shares the database. Closing it ends that thread's access.
       */
      readonly share?: { close(): void } | undefined;
    },
    private readonly options: StateMachineOptions = {},
  ) {
    this.storage = dependencies.storage;
    this.#stateMachine = this.#load();
  }

  get store(): KeyValueStore<StateColumn> {
    return this.storage.store;
  }

  get stateMachine(): StateMachine {
    return this.#stateMachine;
  }

  /** Reads all cached state from the database again. */
  reload(): void {
    // If an entry is half applied, loading the state undoes it and moves rows back. The reader thread could
    // miss rows meanwhile. So its access is closed, and the applier answers all reads from then on.
    if (isUnfinished(this.store)) this.dependencies.share?.close();
    this.#stateMachine = this.#load();
  }

  /**
   * Creates the state machine. A large entry is written in several steps, so this method first undoes the
   * steps of an entry that a crash or an exception has interrupted.
   */
  #load(): StateMachine {
    const { store } = this;
    while (isUnfinished(store)) {
      const batch = store.batch();
      undoLastStep(store, batch);
      batch.write({ sync: false });
    }
    return this.stateMachineOn(store);
  }

  /**
   * Creates a state machine on another store, such as a snapshot that is not installed yet.
   *
   * @throws {UnsupportedVersionError}
   */
  stateMachineOn(store: KeyValueStore<StateColumn>): StateMachine {
    return new StateMachine(this.options, { view: store, onKey: this.queues.sawKey });
  }

  /**
   * Replaces the state by the completely received snapshot. Until `onInstalled` is called, nothing may be
   * read or applied.
   */
  install(index: LogIndex, onInstalled: () => void): void {
    this.storage.install(index, () => {
      this.reload();
      onInstalled();
    });
  }
}
