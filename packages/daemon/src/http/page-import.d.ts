/** The page's files as texts. The build makes this module: see tooling/config/page.mjs. */
declare module '*.html?page' {
  const page: { readonly html: string; readonly css: string; readonly script: string };
  export default page;
}
