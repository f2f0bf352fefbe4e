/** A guarantee about backups is broken. */
export class Violation extends Error {
  override readonly name = "Violation";
}
