/*
 * HashKV covers versions in key order, but their large values are stored by revision. Looking each up in its turn is a random read, which
 * takes several times as long as the rest of the hash, and far longer on a cold disk.
 *
 * The CRCs of two pieces give the CRC of both without their bytes. So the stream is cut after each large value, and a piece waits for its
 * value. Many values are then read in the order in which they are stored, and the pieces are joined in their own.
 */
import { crc32c, EMPTY_BYTES, equalBytes, Heap, invariant, joinCrc32c } from "@quorate/base";
import type { Revision } from "../model/types";
import type { UnreadValue } from "../model/unread-value";
import type { ReadView, RowIterator } from "../model/view";
import { eventRowKey, mainOfEventRowKey, subOfEventRowKey } from "../rows/event-row";

/** A part of the stream that ends with a large value. */
interface Piece {
  readonly main: Revision;
  readonly sub: number;
  readonly valueBytes: number;
  readonly bytes: number;
  /** It lacks the value until that is read. */
  crc: number;
  place: number;
}

/** They take about 6 MiB. */
const PIECES_MAX = 65_536;

/** The CRC-32C of a stream whose large values are in rows of `event`. Later writes don't show. Must be closed. */
export class LateValuesCrc implements Disposable {
  readonly #events: RowIterator;
  /** Of the stream before the pieces that aren't joined. */
  #joinedCrc = 0;
  #pieces: Piece[] = [];
  #joinedPieces = 0;
  readonly #unread = new Heap<Piece>((one, other) => (one.main - other.main || one.sub - other.sub) < 0);
  /** The stream after the last piece. */
  #endCrc = 0;
  #endBytes = 0;

  constructor(
    view: ReadView,
    private readonly piecesMax = PIECES_MAX,
  ) {
    this.#events = view.scan("event", EMPTY_BYTES, undefined, { seeksBack: true, expect: Infinity });
  }

  /** Then `catchUp` must be called, until `isBehind` is false. */
  get isFull(): boolean {
    return this.#pieces.length >= this.piecesMax;
  }

  get isBehind(): boolean {
    return this.#pieces.length > 0;
  }

  get crc(): number {
    invariant(!this.isBehind, "a hash has all its values");
    return joinCrc32c(this.#joinedCrc, this.#endCrc, this.#endBytes);
  }

  add(bytes: Uint8Array): void {
    this.#endCrc = crc32c(bytes, this.#endCrc);
    this.#endBytes += bytes.length;
  }

  addLate({ column, rowKey, length }: UnreadValue): void {
    invariant(column === "event", "only values in events are read late");
    const main = mainOfEventRowKey(rowKey);
    const sub = subOfEventRowKey(rowKey);
    const bytes = this.#endBytes + length;
    const piece = { main, sub, valueBytes: length, bytes, crc: this.#endCrc | 0, place: -1 };
    this.#pieces.push(piece);
    this.#unread.set(piece);
    this.#endCrc = this.#endBytes = 0;
  }

  /** Reads one value, or joins one piece. @returns The bytes that it has read. */
  catchUp(): number {
    const [unread] = this.#unread.items;
    if (unread !== undefined) return this.#read(unread);
    const { crc, bytes } = this.#pieces[this.#joinedPieces++]!;
    this.#joinedCrc = joinCrc32c(this.#joinedCrc, crc, bytes);
    if (this.#joinedPieces === this.#pieces.length) {
      this.#pieces = [];
      this.#joinedPieces = 0;
    }
    return 0;
  }

  [Symbol.dispose](): void {
    this.#events[Symbol.dispose]();
  }

  #read(piece: Piece): number {
    this.#unread.delete(piece);
    const key = eventRowKey(piece.main, piece.sub);
    this.#events.seek(key);
    const row = this.#events.next();
    invariant(
      row !== undefined && equalBytes(row.key, key) && row.value.length > piece.valueBytes,
      "a large value is in its row",
    );
    piece.crc = crc32c(row.value.subarray(row.value.length - piece.valueBytes), piece.crc) | 0;
    return row.value.length;
  }
}
