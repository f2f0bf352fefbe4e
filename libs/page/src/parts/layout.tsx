import type { ComponentChildren, VNode } from "preact";
import { PERMISSION_DENIED, RefusedError } from "../gateway/requests";

export function Card({
  title,
  children,
}: {
  readonly title: string;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {children}
    </section>
  );
}

export interface TableProps {
  readonly head: readonly string[];
  readonly rows: readonly (readonly ComponentChildren[])[];
  /** Shown in place of a table without rows. */
  readonly empty: string;
}

/** A table that scrolls sideways on a narrow screen, by keyboard too. */
export function Table({ head, rows, empty }: TableProps): VNode {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  return (
    <div class="scroll" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {head.map((title) => (
              <th scope="col">{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells) => (
            <tr>
              {cells.map((cell) => (
                <td>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** @param props `to` completes "Can't …". `ifDenied` says what a user without the permission can do. */
export function Failure({
  to,
  error,
  ifDenied,
}: {
  readonly to: string;
  readonly error: Error | undefined;
  readonly ifDenied?: string;
}): VNode | null {
  if (error === undefined) return null;
  const isDenied = error instanceof RefusedError && error.code === PERMISSION_DENIED;
  return (
    <p role="alert" class="failure">
      Can't {to}: {error.message}. {isDenied && ifDenied}
    </p>
  );
}

/** Returns a handler that passes on the fields of a form, in place of sending them. */
export function submitted(take: (field: (name: string) => string) => void): (event: SubmitEvent) => void {
  return (event) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement, event.submitter);
    take((name) => data.get(name) as string);
  };
}
