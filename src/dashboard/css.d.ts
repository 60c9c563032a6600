/** Lets modules import style sheets, which the build inlines into the page. */
declare module '*.css';
