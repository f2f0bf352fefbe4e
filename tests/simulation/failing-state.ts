import type { StateColumn, StateMachine, StateMachineOptions } from "@quorate/state-machine";
import type { KeyValueStore, SnapshotStorage } from "@quorate/storage";
import { AppliedState } from "../../services/raft-node/src/disk/applied-state";

/**
 * A state whose machine throws at every put while `fails` returns true, as it would with a bug in one
 * member's build.
 */
export class FailingState extends AppliedState {
  constructor(
    dependencies: { readonly storage: SnapshotStorage<StateColumn> },
    options: StateMachineOptions,
    private readonly fails: () => boolean,
  ) {
    super(dependencies, options);
  }

  override stateMachineOn(store: KeyValueStore<StateColumn>): StateMachine {
    const machine = super.stateMachineOn(store);
    const apply = machine.apply.bind(machine);
    machine.apply = (entries, ...otherArgs) => {
      if (this.fails() && entries.some(({ commands }) => commands.some(({ kind }) => kind === "put")))
        throw new TypeError("planted");
      return apply(entries, ...otherArgs);
    };
    return machine;
  }
}
