import { CorruptDatabaseError } from "../file/errors";
import { ELEMENT_BYTES, PAGE_HEADER_BYTES, PageFlag, readUint64LE, toDataView } from "./page-layout";

/** An element of a leaf page: a row or a bucket. Key and value are views into the page. */
export interface LeafElement {
  readonly flags: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** An element of a branch page: a child page and its first key, which is a view into the branch page. */
export interface BranchElement {
  readonly key: Uint8Array;
  /** The id of the child page. */
  readonly child: number;
}

/**
 * A branch or leaf page of a bbolt database, including its overflow pages. Every element is bounds-checked
 * when it is read.
 */
export class Page {
  readonly #view: DataView;
  /** The number of elements in the page. */
  readonly count: number;
  readonly kind: "branch" | "leaf";

  /**
   * @param location Names the page in error messages, such as "page 7".
   * @throws {CorruptDatabaseError} The page is neither a branch nor a leaf, or is too small for its elements.
   */
  constructor(
    private readonly bytes: Uint8Array,
    private readonly location: string,
  ) {
    if (bytes.length < PAGE_HEADER_BYTES) throw this.#corruptionError("it is too small for a page");
    this.#view = toDataView(bytes);
    const flags = this.#view.getUint16(8, true);
    if (flags !== PageFlag.BRANCH && flags !== PageFlag.LEAF)
      throw this.#corruptionError(`it is neither branch nor leaf (flags ${flags})`);
    this.kind = flags === PageFlag.LEAF ? "leaf" : "branch";
    this.count = this.#view.getUint16(10, true);
    if (PAGE_HEADER_BYTES + this.count * ELEMENT_BYTES > bytes.length)
      throw this.#corruptionError(`it is too small for ${this.count} elements`);
  }

  leafElement(index: number): LeafElement {
    const offset = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const flags = this.#view.getUint32(offset, true);
    const keyOffset = offset + this.#view.getUint32(offset + 4, true);
    const valueOffset = keyOffset + this.#view.getUint32(offset + 8, true);
    const end = valueOffset + this.#view.getUint32(offset + 12, true);
    if (end > this.bytes.length) throw this.#corruptionError(`its element ${index} ends after the page`);
    return {
      flags,
      key: this.bytes.subarray(keyOffset, valueOffset),
      value: this.bytes.subarray(valueOffset, end),
    };
  }

  branchElement(index: number): BranchElement {
    const offset = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const keyOffset = offset + this.#view.getUint32(offset, true);
    const end = keyOffset + this.#view.getUint32(offset + 4, true);
    const child = readUint64LE(this.#view, offset + 8);
    if (end > this.bytes.length || child === undefined)
      throw this.#corruptionError(`its element ${index} ends after the page, or has no child`);
    return { key: this.bytes.subarray(keyOffset, end), child };
  }

  #corruptionError(problem: string): CorruptDatabaseError {
    return new CorruptDatabaseError(this.location, problem);
  }
}
