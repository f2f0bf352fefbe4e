/** Names a large value that was not read yet. It is the end of a row in another column. */
export class UnreadValue {
  constructor(
    readonly column: "history" | "event",
    readonly rowKey: Uint8Array,
    /** The length of the value. */
    readonly length: number,
  ) {}
}
