/** The maximum number of stream ids that are remembered. More streams than this are rarely in flight. */
const REMEMBERED_IDS_MAX = 1000;

/**
 * The ids of the HTTP/2 streams that the server closed while the client was still sending. Frames for such a
 * stream may still be in flight, and are ignored (RFC 9113, section 5.1, "closed"). On any other closed
 * stream, a frame is an error.
 */
export class EarlyEndedStreams {
  readonly #ids = new Set<number>();
  /**
   * The highest id that was evicted from `#ids`. All streams up to this id are assumed to have ended early,
   * because their real state is no longer known.
   */
  #highestForgottenId = 0;

  add(id: number): void {
    this.#ids.add(id);
    if (this.#ids.size <= REMEMBERED_IDS_MAX) return;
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
