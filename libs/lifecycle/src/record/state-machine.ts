/**
 * The transition table of one of the member record's state machines. Staying in a state is always allowed.
 * The startup logic (`decide`) checks each record that it writes against the table. The simulation tests
 * check every change.
 */
export type StateMachine<State extends { readonly state: string }> = readonly (readonly [
  from: readonly State["state"][],
  to: State["state"],
  when: string,
])[];
