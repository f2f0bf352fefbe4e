import { executedSteps, isOk, mayChange, stepsOf, type Operation, type TxnStep } from "../history";

/** A list at some moment: the value of a key, with its elements separated by commas. */
export interface ListVersion {
  readonly key: string;
  /** 0 if the key did not exist, which means an empty list. */
  readonly modRevision: number;
  readonly elements: readonly string[];
}

/** A transaction on lists: its reads, and then its appends. */
export interface ListTransaction {
  /** Its number in the history, for reports. */
  readonly name: string;
  readonly operation: Operation;
  /** "aborted": it certainly had no effect. */
  readonly status: "committed" | "unknown" | "aborted";
  readonly reads: readonly ListVersion[];
  /** The lists that it wrote, with their new revision if it committed. The new elements are at the end. */
  readonly writes: readonly (ListVersion & { readonly appended: readonly string[] })[];
}

/**
 * Returns the value of a list. Elements are named `transaction.number`, so those of one transaction have a
 * common prefix.
 */
export function formatList(elements: readonly string[]): string {
  return elements.join(",");
}

export function parseList(text: string): readonly string[] {
  return text === "" ? [] : text.split(",");
}

/**
 * Converts operations to list transactions. A transaction reads keys and writes longer lists, on condition
 * that its reads were still current. Otherwise it only reads.
 */
export function listTransactions(operations: readonly Operation[]): ListTransaction[] {
  return operations.flatMap((operation, index): ListTransaction[] => {
    const { request } = operation;
    if (request.kind !== "txn" && request.kind !== "range") return [];
    const name = `T${index}`;
    if (!isOk(operation)) {
      if (!mayChange(request)) return [];
      const status = operation.outcome.kind === "unknown" ? "unknown" : "aborted";
      return [{ name, operation, status, reads: [], writes: writesOf(stepsOf(request), 0) }];
    }
    const executed = executedSteps(operation);
    const reads = executed.flatMap(([step, result]): ListVersion[] => {
      if (step.kind !== "range" || result.kind !== "range") return [];
      if (result.kvs.length === 0) return [{ key: step.key, modRevision: 0, elements: [] }];
      return result.kvs.map(({ key, value, modRevision }) => ({
        key,
        modRevision,
        elements: parseList(value),
      }));
    });
    const steps = executed.map(([step]) => step);
    return [
      { name, operation, status: "committed", reads, writes: writesOf(steps, operation.outcome.revision) },
    ];
  });
}

function writesOf(steps: readonly TxnStep[], modRevision: number): ListTransaction["writes"] {
  return steps.flatMap((step) => {
    if (step.kind !== "put") return [];
    const elements = parseList(step.value);
    const author = authorOf(elements.at(-1) ?? "");
    const from = elements.findLastIndex((element) => authorOf(element) !== author) + 1;
    return [{ key: step.key, modRevision, elements, appended: elements.slice(from) }];
  });
}

function authorOf(element: string): string {
  return element.slice(0, element.lastIndexOf("."));
}
