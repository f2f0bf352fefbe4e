/** More streams than this are rarely in flight. */
const REMEMBERED_MAX = 1000;

/**
 * The streams that this side ended before the client had. The client may have sent frames for them before it knew, which are ignored
 * (RFC 9113, section 5.1, "closed"). On other closed streams they are errors.
 */
export class EndedEarly {
  readonly #ids = new Set<number>();
  /** All streams up to this one count as ended early, because some of them are forgotten. */
  #forgotten = 0;

  add(id: number): void {
    this.#ids.add(id);
    if (this.#ids.size <= REMEMBERED_MAX) return;
    const [oldest] = this.#ids;
    this.#ids.delete(oldest!);
    this.#forgotten = Math.max(this.#forgotten, oldest!);
  }

  has(id: number): boolean {
    return id <= this.#forgotten || this.#ids.has(id);
  }

  /** The client has ended its side of the stream, too. */
  delete(id: number): void {
    this.#ids.delete(id);
  }
}
