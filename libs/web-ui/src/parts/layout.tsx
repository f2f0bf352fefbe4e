import type { ComponentChildren, VNode } from "preact";

export function Card({
  title,
  aside,
  children,
}: {
  readonly title: string;
  /** Shown at the end of the title's line. */
  readonly aside?: ComponentChildren;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <section aria-label={title}>
      <div class="title">
        <h2>{title}</h2>
        {aside && <small>{aside}</small>}
      </div>
      {children}
    </section>
  );
}

export interface TableProps {
  readonly head: readonly string[];
  /** The last cell of a short row takes the remaining columns. */
  readonly rows: readonly (readonly ComponentChildren[])[];
  /** The columns with amounts, which are aligned to the right. */
  readonly numeric: readonly number[];
  /** Shown in place of a table without rows. */
  readonly empty: string;
}

/** Tables with more columns need the width of a desktop. */
const NARROW_COLUMNS_MAX = 6;

/** Where the table doesn't fit, page.css makes a block of each row, and puts the column's title above its cells. */
export function Table({ head, rows, numeric, empty }: TableProps): VNode {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  const classOf = (column: number): string | undefined => (numeric.includes(column) ? "number" : undefined);
  return (
    <div class={head.length > NARROW_COLUMNS_MAX ? "table wide" : "table"}>
      <table>
        <thead>
          <tr>
            {head.map((title, column) => (
              <th scope="col" class={classOf(column)}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells) => (
            <tr>
              {cells.map((cell, column) =>
                column === cells.length - 1 && cells.length < head.length ? (
                  <td colSpan={head.length - column}>{cell}</td>
                ) : (
                  <td class={classOf(column)} data-title={head[column]}>
                    {cell}
                  </td>
                ),
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
