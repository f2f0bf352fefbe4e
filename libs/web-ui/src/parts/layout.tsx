import type { ComponentChildren, VNode } from "preact";

export function Card({
  title,
  aside,
  children,
}: {
  readonly title: string;
  /** Content at the right end of the title's line. */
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
  /** The column titles. */
  readonly head: readonly string[];
  /** The cells of each row. In a short row, the last cell spans the remaining columns. */
  readonly rows: readonly (readonly ComponentChildren[])[];
  /** The indexes of the numeric columns, which are aligned to the right. */
  readonly numeric: readonly number[];
  /** Shown in place of a table without rows. */
  readonly empty: string;
}

/** The maximum number of table columns that fit on a narrow screen. */
const NARROW_COLUMNS_MAX = 6;

/**
 * A responsive table. Where it doesn't fit, page.css shows each row as a block, with the column's title above
 * each cell.
 */
export function Table({ head, rows, numeric, empty }: TableProps): VNode {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  const cssClassOf = (column: number): string | undefined =>
    numeric.includes(column) ? "number" : undefined;
  return (
    <div class={head.length > NARROW_COLUMNS_MAX ? "table wide" : "table"}>
      <table>
        <thead>
          <tr>
            {head.map((title, column) => (
              <th scope="col" class={cssClassOf(column)}>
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
                  <td class={cssClassOf(column)} data-title={head[column]}>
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
