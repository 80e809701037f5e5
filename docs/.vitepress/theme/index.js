import theme from 'vitepress/theme-without-fonts';
// These style rules must be imported after the default theme, whose rules they override.
import './style.css';

export default theme;
