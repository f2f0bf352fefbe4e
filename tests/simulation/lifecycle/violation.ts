/** A rule that always holds is broken. */
export class Violation extends Error {
  override readonly name = "Violation";
}

export function check(holds: boolean, text: () => string): asserts holds {
  if (!holds) throw new Violation(text());
}
