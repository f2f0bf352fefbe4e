// The components by which every view shows loading, failures, stale data, and the outcome of a write.
import type { ComponentChildren, VNode } from "preact";
import { NoResponseError, RefusedError } from "../gateway/requests";
import { isPermanentError, reloadAll, type Live } from "../loading";
import type { Write } from "../writing";
import { Age } from "./times";

/**
 * Renders the value of a data source, or a notice if the value is loading, has failed to load, or is stale.
 * The prop `to` names the action, and completes the error message "Can't …".
 */
export function Loaded<T>({
  live: { value, error, currentAt },
  to,
  children,
}: {
  readonly live: Live<T>;
  /** The action that loads the value, such as "list the jobs". It completes the message "Can't …". */
  readonly to: string;
  readonly children: (value: T) => ComponentChildren;
}): VNode {
  return (
    <div class="loaded">
      {value === undefined && error === undefined && <p class="quiet">Loading…</p>}
      {error && (
        <p class="failure">
          <span role="alert">
            {value !== undefined && <b>Out of date. </b>}
            Can't {to}: {error.message}.
          </span>{" "}
          {value !== undefined && (
            <>
              This is from <Age time={currentAt!} />.{" "}
            </>
          )}
          {isPermanentError(error) ? <button onClick={reloadAll}>Try again</button> : "Trying again…"}
        </p>
      )}
      {value !== undefined && <div class={error ? "loaded outdated" : "loaded"}>{children(value)}</div>}
    </div>
  );
}

/**
 * Shows why a write has failed, and whether the write may have been applied anyway. The prop `to` names the
 * action, and completes the error message "Can't …".
 */
export function WriteFailure({
  write: { error },
  to,
}: {
  readonly write: Write;
  readonly to: string;
}): VNode | null {
  if (error === undefined) return null;
  const isOutcomeUnknown =
    error instanceof NoResponseError || (error instanceof RefusedError && error.isOutcomeUnknown);
  return (
    <p role="alert" class="failure">
      {isOutcomeUnknown
        ? `The outcome is unknown: ${error.message}. The cluster may have applied the change, or may still do so. This view shows the result once the cluster answers.`
        : `Can't ${to}: ${error.message}. This attempt has changed nothing.`}
    </p>
  );
}

/** A button that starts a write, or submits its form. */
export function WriteButton({
  write,
  onPress,
  children,
}: {
  readonly write: Write;
  readonly onPress?: () => void;
  readonly children: ComponentChildren;
}): VNode {
  const handleClick = (event: MouseEvent): void => {
    // Double clicks are ignored. After a fast write, the second click would hit the button that has replaced
    // the first one.
    if (event.detail > 1 || write.isRunning) event.preventDefault();
    else onPress?.();
  };
  // The button uses `aria-disabled`, because a button with `disabled` would lose the keyboard focus.
  return (
    <button type={onPress ? "button" : "submit"} aria-disabled={write.isRunning} onClick={handleClick}>
      {children}
    </button>
  );
}
