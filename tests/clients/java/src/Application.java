package example;

import com.zaxxer.hikari.HikariDataSource;
import leasekeeper.Leasekeeper;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.Bean;

/** A Spring Boot application with the bean that docs/CLIENTS.md shows. */
@SpringBootApplication
class Application {
    @Bean
    @ConfigurationProperties("spring.datasource.hikari")
    HikariDataSource dataSource(@Value("${spring.datasource.url}") String url) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        return Leasekeeper.manage(pool, "db");
    }
}
