import { useRef, useState } from "preact/hooks";
import { reloadAll } from "./loading";

/** The one way in which the page changes something. `WriteFailure` shows its error. */
export interface Write {
  /** Runs `work`, unless earlier work still runs. It is never repeated, because its outcome may be unknown. */
  readonly submit: (work: () => Promise<unknown>) => void;
  readonly isRunning: boolean;
  readonly error: Error | undefined;
  /** Forgets the error. */
  readonly dismiss: () => void;
}

export function useWrite(): Write {
  // A second click may come before the component is drawn again.
  const isRunning = useRef(false);
  const [state, setState] = useState<Pick<Write, "isRunning" | "error">>({
    isRunning: false,
    error: undefined,
  });
  const end = (error: Error | undefined): void => {
    isRunning.current = false;
    setState({ isRunning: false, error });
    reloadAll();
  };
  const submit = (work: () => Promise<unknown>): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isRunning: true, error: undefined });
    work().then(
      () => end(undefined),
      (error: unknown) => end(error as Error),
    );
  };
  return { ...state, submit, dismiss: () => setState({ ...state, error: undefined }) };
}
