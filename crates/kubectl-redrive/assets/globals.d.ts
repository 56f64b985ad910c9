// Types for checking live.js with tsc. They cover only what it uses of the vendored libraries.

declare const htmx: {
  ajax(
    method: "GET",
    url: string,
    options: { source: Element; target: Element; select?: string; swap: string },
  ): Promise<void>;
};

declare const Idiomorph: { defaults: { callbacks: object } };

interface DocumentEventMap {
  "htmx:beforeSwap": CustomEvent<{
    xhr: XMLHttpRequest;
    requestConfig: { elt: HTMLElement };
    shouldSwap: boolean;
    isError: boolean;
  }>;
}
