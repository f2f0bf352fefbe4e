import type { ComponentChildren, VNode } from "preact";
import { polled, useLive } from "../loading";
import { useObservable } from "../observable-value";
import { Loaded } from "../parts/loaded";
import { isDecoderLoaded, loadDecoder } from "./loaded-decoder";

const DECODER_SCRIPT_SOURCE = polled(loadDecoder, { needs: "gateway" });

/** Renders its children once the lazily loaded value decoder script has arrived. */
export function WithDecoder({ children }: { readonly children: ComponentChildren }): ComponentChildren {
  return useObservable(isDecoderLoaded) ? children : <DecoderLoading />;
}

function DecoderLoading(): VNode {
  return (
    <Loaded live={useLive(DECODER_SCRIPT_SOURCE, [])} to="load this view">
      {() => null}
    </Loaded>
  );
}
