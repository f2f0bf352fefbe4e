import { useRef, useState } from "preact/hooks";
import { reloadAll } from "./loading";

/**
 * The state of a write that the user has started. The web UI makes all its changes through this interface.
 * `WriteFailure` shows the error of a failed write.
 */
export interface Write {
  /**
   * Runs `work`, unless an earlier write is still running. A failed write is never retried, because its
   * outcome may be unknown.
   */
  readonly submit: (work: () => Promise<unknown>) => void;
  readonly isRunning: boolean;
  readonly error: Error | undefined;
  /** Clears the error of the last write. */
  readonly dismiss: () => void;
}

export function useWrite(): Write {
  // `isRunning` is a ref rather than state, because a second click may arrive before the component renders
  // again.
  const isRunning = useRef(false);
  const [state, setState] = useState<Pick<Write, "isRunning" | "error">>({
    isRunning: false,
    error: undefined,
  });
  const finish = (error: Error | undefined): void => {
    isRunning.current = false;
    setState({ isRunning: false, error });
    reloadAll();
  };
  const submit = (performWrite: () => Promise<unknown>): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isRunning: true, error: undefined });
    performWrite().then(
      () => finish(undefined),
      (error: unknown) => finish(error as Error),
    );
  };
  return { ...state, submit, dismiss: () => setState({ ...state, error: undefined }) };
}
