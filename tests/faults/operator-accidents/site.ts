import type { Operator } from "../../harness/operator";

/** Three members of either topology, and what can happen to their machines. */
export interface Site {
  readonly names: readonly [string, string, string];
  readonly operator: Operator;
  /** Starts members with their usual command lines. */
  start(...names: readonly string[]): void;
  kill(...names: readonly string[]): Promise<void>;
  /** Stops a member in order. */
  stop(name: string): Promise<void>;
  signal(name: string, signal: "SIGSTOP" | "SIGCONT"): void;
  /** The member's `--data-dir`. */
  diskOf(name: string): string;
  /** The member's log since it was last started. */
  logOf(name: string): string;
  /**
   * Separates the machine from the other two. Its clients still reach it.
   *
   * @returns Repairs the network when it is disposed of.
   */
  cutOff(name: string): Disposable | Promise<Disposable>;
}
