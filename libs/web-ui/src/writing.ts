import { useRef, useState } from "preact/hooks";
import { reloadAll } from "./loading";

/**
 * The state of a write, and the one way in which the web UI changes anything. `WriteFailure` shows its error.
 */
export interface Write {
  /**
   * Runs `work`, unless an earlier write is still running. It is never retried, because its outcome may be
   * unknown.
   */
  readonly submit: (work: () => Promise<unknown>) => void;
  readonly isRunning: boolean;
  readonly error: Error | undefined;
  /** Forgets the error. */
  readonly dismiss: () => void;
}

export function useWrite(): Write {
  // This is a ref, because a second click may come before the component renders again.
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
  const submit = (work: () => Promise<unknown>): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isRunning: true, error: undefined });
    work().then(
      () => finish(undefined),
      (error: unknown) => finish(error as Error),
    );
  };
  return { ...state, submit, dismiss: () => setState({ ...state, error: undefined }) };
}
