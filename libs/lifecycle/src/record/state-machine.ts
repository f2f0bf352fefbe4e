/**
 * The transition table of one state machine of the record. Staying in a state is always allowed. `decide`
 * checks each of its writes against the table, and the simulation checks every change.
 */
export type StateMachine<State extends { readonly state: string }> = readonly (readonly [
  from: readonly State["state"][],
  to: State["state"],
  when: string,
])[];
