/** The bundled code of libs/web-ui. */
export interface PageCode {
  readonly script: string;
  readonly style: string;
  /** The script that decodes and compares values. The page fetches it for the first view that shows values. */
  readonly decoder: string;
}

/** infra/scripts/bundle-programs.mjs sets these. */
declare const PAGE_SCRIPT: string | undefined;
declare const PAGE_STYLE: string;
declare const PAGE_DECODER: string;

/** Returns `undefined` if this code runs without a bundle, as in specs. */
export function bundledPage(): PageCode | undefined {
  return typeof PAGE_SCRIPT === "undefined"
    ? undefined
    : { script: PAGE_SCRIPT, style: PAGE_STYLE, decoder: PAGE_DECODER };
}
