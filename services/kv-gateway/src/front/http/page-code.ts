/** The bundled code of libs/page. */
export interface PageCode {
  readonly script: string;
  readonly style: string;
}

/** infra/scripts/bundle-programs.mjs sets these. */
declare const PAGE_SCRIPT: string | undefined;
declare const PAGE_STYLE: string;

/** Returns `undefined` if this code runs without a bundle, as in specs. */
export function bundledPage(): PageCode | undefined {
  return typeof PAGE_SCRIPT === "undefined" ? undefined : { script: PAGE_SCRIPT, style: PAGE_STYLE };
}
