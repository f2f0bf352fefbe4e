// The form controls with which a user changes what a view shows. Each control keeps its DOM element when the
// URL changes, so that it keeps the keyboard focus.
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
    const formData = new FormData(event.target as HTMLFormElement, event.submitter);
    onSubmit((name) => formData.get(name) as string);
  };
}

/** A text field of a search form. The text that the user has typed is kept until the `value` prop changes. */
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
  const inputRef = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    inputRef.current!.value = value;
  }, [value]);
  return (
    <label class="field">
      {label}{" "}
      <input ref={inputRef} name={name} placeholder={placeholder} autocapitalize="none" spellcheck={false} />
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
 * The Previous and Next buttons of a paginated list. The buttons are placed above the list, so that a
 * keyboard user reaches them without tabbing through the list.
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
  const currentPageStarts = pageStarts(route, list);
  const hasEverHadSeveralPages = useRef(false);
  hasEverHadSeveralPages.current ||= currentPageStarts.length > 0 || next !== undefined;
  if (!hasEverHadSeveralPages.current) return null;
  const renderButton = (label: string, targetPageStarts: readonly string[] | undefined): VNode => (
    <button
      aria-label={`${label} ${itemsLabel}`}
      aria-disabled={!targetPageStarts}
      onClick={() => targetPageStarts && goTo(withPageStarts(route, list, targetPageStarts))}
    >
      {label}
    </button>
  );
  return (
    <p class="pager">
      {renderButton("Previous", currentPageStarts.length === 0 ? undefined : currentPageStarts.slice(0, -1))}{" "}
      <span>Page {currentPageStarts.length + 1}</span>{" "}
      {renderButton("Next", next === undefined ? undefined : [...currentPageStarts, next])}
    </p>
  );
}

/**
 * The heading of a details card that the user has just opened. The heading takes the focus, and on a small
 * screen scrolls the card into view.
 */
export function OpenedHeading({ children }: { readonly children: ComponentChildren }): VNode {
  const headingRef = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => {
    headingRef.current!.focus({ preventScroll: true });
    // Scroll explicitly. The card is still empty, so the browser would scroll only the heading into view, and
    // the content would later appear below the screen.
    const { top } = headingRef.current!.getBoundingClientRect();
    if (top < 0 || top > innerHeight / 2) headingRef.current!.closest("section")!.scrollIntoView();
  }, []);
  return (
    <h3 ref={headingRef} tabIndex={-1}>
      {children}
    </h3>
  );
}

/** A button that returns the focus to the list entry whose details are open. */
export function BackToList(): VNode {
  const focusListEntry = (): void =>
    (
      document.querySelector<HTMLElement>(".list [aria-current=true]") ??
      document.querySelector<HTMLElement>("main input")
    )?.focus();
  return (
    <button class="link" onClick={focusListEntry}>
      Back to the list
    </button>
  );
}
