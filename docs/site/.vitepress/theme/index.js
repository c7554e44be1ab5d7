/** The default theme, with the system's fonts. */
import theme from 'vitepress/theme-without-fonts';
import './style.css';

// biome-ignore lint/style/noDefaultExport: VitePress needs it
export default theme;
