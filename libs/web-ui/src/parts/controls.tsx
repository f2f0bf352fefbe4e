// The controls by which a user changes what a view shows. Each keeps its DOM element while the URL changes,
// and so keeps the focus.
import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { goTo, useRoute } from "../router";
import { pageStarts, withPageStarts } from "../values/view-route";

/** Returns a submit handler that passes the form's fields to a callback, instead of sending them. */
export function submitHandler(
  onSubmit: (field: (name: string) => string) => void,
): (event: SubmitEvent) => void {
  return (event) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement, event.submitter);
    onSubmit((name) => data.get(name) as string);
  };
}

/** A field of a search form. What the user types stays until `value` changes. */
export function Field({
  label,
  name,
  value = "",
  placeholder,
}: {
  readonly label: string;
  readonly name: string;
  readonly value: string | undefined;
  readonly placeholder?: string;
}): VNode {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    input.current!.value = value;
  }, [value]);
  return (
    <label class="field">
      {label}{" "}
      <input ref={input} name={name} placeholder={placeholder} autocapitalize="none" spellcheck={false} />
    </label>
  );
}

export function Choice({
  label,
  choices,
  chosen,
  choose,
}: {
  readonly label: string;
  readonly choices: readonly string[];
  readonly chosen: string;
  readonly choose: (choice: string) => void;
}): VNode {
  return (
    <label>
      {label}{" "}
      <select value={chosen} onChange={({ currentTarget }) => choose(currentTarget.value)}>
        {choices.map((choice) => (
          <option value={choice}>{choice}</option>
        ))}
      </select>
    </label>
  );
}

export function Toggle({
  isOn,
  set,
  children,
}: {
  readonly isOn: boolean;
  readonly set: (isOn: boolean) => void;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <label class="toggle">
      <input type="checkbox" checked={isOn} onChange={() => set(!isOn)} /> {children}
    </label>
  );
}

/**
 * The Previous and Next buttons of a paginated list. They stand above the list, so that a keyboard reaches
 * them at once.
 */
export function Pager({
  list,
  itemsLabel,
  next,
}: {
  /** The list's name in the URL. */
  readonly list: string;
  /** What the list contains, such as "keys". */
  readonly itemsLabel: string;
  /** Where the next page begins, if there is one. */
  readonly next: string | undefined;
}): VNode | null {
  const route = useRoute();
  const starts = pageStarts(route, list);
  const wasNeeded = useRef(false);
  wasNeeded.current ||= starts.length > 0 || next !== undefined;
  if (!wasNeeded.current) return null;
  const button = (label: string, targetStarts: readonly string[] | undefined): VNode => (
    <button
      aria-label={`${label} ${itemsLabel}`}
      aria-disabled={!targetStarts}
      onClick={() => targetStarts && goTo(withPageStarts(route, list, targetStarts))}
    >
      {label}
    </button>
  );
  return (
    <p class="pager">
      {button("Previous", starts.length === 0 ? undefined : starts.slice(0, -1))}{" "}
      <span>Page {starts.length + 1}</span>{" "}
      {button("Next", next === undefined ? undefined : [...starts, next])}
    </p>
  );
}

/**
 * The heading of the details that the user has just opened. It takes the focus, which also scrolls it into
 * view on a small screen.
 */
export function OpenedHeading({ children }: { readonly children: ComponentChildren }): VNode {
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => {
    heading.current!.focus({ preventScroll: true });
    // The card is still empty, so the browser's own scrolling would leave its content below the screen.
    const { top } = heading.current!.getBoundingClientRect();
    if (top < 0 || top > innerHeight / 2) heading.current!.closest("section")!.scrollIntoView();
  }, []);
  return (
    <h3 ref={heading} tabIndex={-1}>
      {children}
    </h3>
  );
}

/** A button that returns the focus to the list entry whose details are open. */
export function BackToList(): VNode {
  const back = (): void =>
    (
      document.querySelector<HTMLElement>(".list [aria-current=true]") ??
      document.querySelector<HTMLElement>("main input")
    )?.focus();
  return (
    <button class="link" onClick={back}>
      Back to the list
    </button>
  );
}
