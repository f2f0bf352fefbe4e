/** The most stream ids that are remembered. More streams than this are rarely in flight. */
const REMEMBERED_MAX = 1000;

/**
 * The streams that this side ended before the client had. The client may have sent frames for them before it
 * knew, which are ignored (RFC 9113, section 5.1, "closed"). On other closed streams they are errors.
 */
export class EarlyEndedStreams {
  readonly #ids = new Set<number>();
  /** All streams up to this one count as ended early, because some of them are forgotten. */
  #highestForgottenId = 0;

  add(id: number): void {
    this.#ids.add(id);
    if (this.#ids.size <= REMEMBERED_MAX) return;
    const [oldest] = this.#ids;
    this.#ids.delete(oldest!);
    this.#highestForgottenId = Math.max(this.#highestForgottenId, oldest!);
  }

  has(id: number): boolean {
    return id <= this.#highestForgottenId || this.#ids.has(id);
  }

  /** Forgets a stream, because the client has ended its side too. */
  delete(id: number): void {
    this.#ids.delete(id);
  }
}
