/** The bundled code of the web UI. */
export interface WebUiCode {
  readonly script: string;
  readonly style: string;
  /**
   * The script that decodes and compares values. The web UI fetches it for the first view that shows values.
   */
  readonly decoder: string;
}

/** Constants that infra/scripts/bundle-programs.mjs defines when it bundles the program. */
declare const PAGE_SCRIPT: string | undefined;
declare const PAGE_STYLE: string;
declare const PAGE_DECODER: string;

/** Returns the bundled web UI, or `undefined` if this code runs without a bundle, as in specs. */
export function bundledWebUi(): WebUiCode | undefined {
  return typeof PAGE_SCRIPT === "undefined"
    ? undefined
    : { script: PAGE_SCRIPT, style: PAGE_STYLE, decoder: PAGE_DECODER };
}
